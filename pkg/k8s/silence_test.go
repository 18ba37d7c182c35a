package k8s

import (
	"context"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// eachSilence runs a test for each kind of watch of a mirror, and each way to be stuck.
func eachSilence(t *testing.T, test func(t *testing.T, f *fixture, path, sends string)) {
	for name, c := range map[string]struct {
		path    string
		streams bool
	}{
		"policies":                   {policies, false},
		"pods":                       {pods, false},
		"pods after a streamed list": {pods, true},
	} {
		for _, sends := range []string{"headers", "nothing"} {
			t.Run(name+" send "+sends, func(t *testing.T) {
				simulate(t, func(t *testing.T, f *fixture) {
					f.streams = c.streams
					test(t, f, c.path, sends)
				})
			})
		}
	}
}

func TestASilentWatchIsFollowedByAListAndWarnsUntilOneWorks(t *testing.T) {
	eachSilence(t, func(t *testing.T, f *fixture, path, sends string) {
		f.start()
		f.change(func() { f.stuck[path], f.names[path] = sends, []string{"new"} })
		require.NotContains(t, f.objects(), "new")

		pass(silentAfter)
		require.Contains(t, f.objects(), "new")
		for range 60 {
			require.Contains(t, f.warnings(), "cannot be read: its watch has fallen silent")
			require.NotContains(t, f.warnings(), codeAway)
			pass(10 * time.Second)
		}

		f.change(func() { f.names[path] = []string{"newer"} })
		pass(silentAfter)
		require.Contains(t, f.objects(), "newer")

		f.change(func() { clear(f.stuck) })
		pass(2 * silentAfter)
		require.Empty(t, f.warnings())
	})
}

func TestAWatchWithoutHeadersWarnsAfterAMinute(t *testing.T) {
	for _, path := range []string{policies, pods} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.stuck[path] = "nothing"
			f.start()
			pass(openWithin)
			require.Contains(t, f.warnings(), "its watch has fallen silent", path)
			require.True(t, f.synced(), path)
		})
	}
}

// The server of these tests sends no bookmarks, like a real one whose cache has nothing new.
func TestAQuietWatchCausesNeitherAListNorAWarning(t *testing.T) {
	for _, streams := range []bool{false, true} {
		simulate(t, func(t *testing.T, f *fixture) {
			f.streams = streams
			f.start()
			requests := f.requestsDuring(func() {
				for range 3600 {
					pass(time.Second)
					require.Empty(t, f.warnings())
				}
			})
			for _, r := range requests {
				require.True(t, strings.HasPrefix(r, "watch ") || strings.HasPrefix(r, "get "), r)
			}
		})
	}
}

func TestAResourceIsListedAgainAfterASilentWatch(t *testing.T) {
	for _, sends := range []string{"headers", "nothing"} {
		simulate(t, func(t *testing.T, f *fixture) {
			ctx, cancel := context.WithCancel(t.Context())
			var running sync.WaitGroup
			defer running.Wait()
			defer cancel()
			cache := At[metav1.PartialObjectMetadata](f.cfg.Client, policies).Cache(ctx, &running)
			name := func() string {
				all, err := cache.All()
				require.NoError(t, err)
				require.Len(t, all, 1)
				return all[0].Name
			}

			f.change(func() {})
			f.change(func() { f.names[policies] = []string{"new"} })
			pass(time.Hour)
			require.Equal(t, "a", name(), "a quiet watch needs no list")

			f.change(func() { f.stuck[policies] = sends })
			pass(silentAfter)
			require.Equal(t, "new", name())
		})
	}
}

func TestABusyReaderIsNoSilence(t *testing.T) {
	simulate(t, func(t *testing.T, f *fixture) {
		ended := make(chan error)
		go func() {
			ended <- f.cfg.Client.watch(t.Context(), policies, "100", func() {}, func(string, []byte) error {
				time.Sleep(2 * silentAfter)
				return nil
			})
		}()
		pass(time.Second)
		f.event(policies, "ADDED", f.object("b"))
		require.NoError(t, <-ended)
	})
}
