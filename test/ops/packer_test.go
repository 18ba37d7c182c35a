package ops

import (
	"testing"

	"github.com/weirnet/weir/pkg/testutils"
)

func TestThePackerIgnoresTimesModesAndPaths(t *testing.T) {
	testutils.Needs(t, testutils.Tool("busybox"))
	inTree(t, `pack() (
			umask $2; export TMPDIR=$0/$1
			for root in "$TMPDIR"/{a,b}; do
				mkdir -p "$root/bin"; cp "$(command -v busybox)" "$root/bin"; echo $4 >"$root/text"
				find "$root" -exec touch -d $3 {} +
			done
			go run -C install/oci . -gzip weir:test "$0/$1.tar" amd64="$TMPDIR/a" arm64="$TMPDIR/b"
		)
		pack first 002 2001-01-01 same; pack second 077 2020-02-02 same; pack third 002 2001-01-01 else
		cmp "$0"/{first,second}.tar
		! cmp "$0"/{first,third}.tar`, t.TempDir())
}

func TestAnImageHasEachAppletOfBusyboxUnlessAProgramHasItsName(t *testing.T) {
	testutils.Needs(t, testutils.Tool("busybox"))
	inTree(t, `install/image.sh weir:test "$0/image.tar" dash=/bin/sh
		cd "$0"; tar -xf image.tar; tar -xf "$(ls -S blobs/sha256/* | head -1)"
		cmp bin/sh "$(command -v dash)"
		diff <(busybox --list | grep -vxE 'sh|busybox' | sort) <(find bin -lname busybox -printf '%f\n' | sort)`, t.TempDir())
}
