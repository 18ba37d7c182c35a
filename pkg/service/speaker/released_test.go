package speaker

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/testutils/formats"
)

func TestReleasedFilesOpenWhole(t *testing.T) {
	formats.EachWith(t, "run/speaker/"+PlanFile, func(t *testing.T, f formats.Fixture) {
		requireWhole[Served](t, f, ServedFile)
		requireWhole[Status](t, f, StatusFile)
		requireWhole[Plan](t, f, PlanFile)
	})
}

func requireWhole[T any](t *testing.T, f formats.Fixture, name string) {
	var released envelope[T]
	f.Decode("run/speaker/"+name, &released)
	file := OpenFile[T](f.Path("run/speaker"), name)
	file.boot = released.Boot

	_, err := file.Read()
	require.NoError(t, err)
	f.RequireRewritten("run/speaker/"+name, func() error { return file.Write(file.Content) })
}
