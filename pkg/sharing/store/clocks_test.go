package store

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// An object in a store has the times of the machine that wrote it. So neither agent nor operator
// may read one, and Weir's own entries have none. A time may be set, and compared with nil.
// The creations of two objects may be compared, because every reader gets the same result whatever its clock says.
// For that the time may be copied to a field of the same name, whose reads are found here too.
func TestNoCodeComparesTheClocksOfTwoMachines(t *testing.T) {
	const names = `(?i:(creation|deletion|last|first)Timestamp|(lastTransition|lastHeartbeat|lastProbe|lastUpdate|renew|acquire|start|event)Time)`
	read := regexp.MustCompile(`(\.(Get)?` + names + `\b|"` + names + `"[,)\]])( [!=]= nil| = )?`)
	stored := regexp.MustCompile("(time|metav1)\\.(Micro)?Time\\b.*`json:|\\.Unix(Milli|Micro|Nano)?\\(\\)|time\\.RFC")
	ordering := strings.NewReplacer("a.CreationTimestamp.Compare(b.CreationTimestamp.Time)", "", "a.CreationTimestamp.Sub(b.CreationTimestamp.Time)", "",
		"CreationTimestamp: from.CreationTimestamp,", "")
	reads := func(line string) bool {
		found := read.FindStringSubmatch(ordering.Replace(line))
		return found != nil && found[len(found)-1] == "" && !strings.Contains(line, "jsonPath:") // a column of kubectl
	}
	for _, wrong := range []string{"time.Since(o.CreationTimestamp.Time)", "a.GetCreationTimestamp()", "a.CreationTimestamp.Compare(now)", `text(o, "spec", "renewTime")`, "c.LastTransitionTime.Before(now)"} {
		require.True(t, reads(wrong), wrong)
	}
	require.Regexp(t, stored, "Since time.Time `json:\"since\"`")

	top, files := os.DirFS("../../.."), 0
	for _, part := range []string{"pkg", "daemon", "offline", "operator", "proxy", "speaker"} {
		require.NoError(t, fs.WalkDir(top, part, func(name string, _ fs.DirEntry, err error) error {
			if err != nil || path.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go") {
				return err
			}
			text, err := fs.ReadFile(top, name)
			files++
			writesEntries := regexp.MustCompile(`^pkg/(sharing/(store|kvstore)/|k8s/(v1alpha1/|store|node))`).MatchString(name)
			for line := range strings.Lines(string(text)) {
				if code, _, _ := strings.Cut(line, "// "); reads(code) || writesEntries && stored.MatchString(code) {
					t.Errorf("%s uses a stored time: %s", name, strings.TrimSpace(line))
				}
			}
			return err
		}))
	}
	require.Greater(t, files, 100)
}
