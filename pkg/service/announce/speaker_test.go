package announce

import (
	"context"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"k8s.io/client-go/rest"

	"github.com/weirnet/weir/pkg/health"
	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/service/speaker"
)

func TestAnAgentThatTheAPIServerRefusesTellsItsSpeaker(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) }))
	defer server.Close()
	client, err := k8s.ClientFor(&rest.Config{Host: server.URL})
	require.NoError(t, err)

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	dir := t.TempDir()
	warnings := health.New()
	side := NewSpeaker(dir, nil)
	side.Update(nil, false)
	running.Go(func() { side.Run(ctx, warnings) })

	file := speaker.OpenFile[speaker.Served](dir, speaker.ServedFile)
	await := func(outdated bool) {
		require.Eventually(t, func() bool {
			_, err := file.Read()
			return err == nil && file.Fresh() && file.Content.Outdated == outdated
		}, time.Minute, 20*time.Millisecond)
	}
	await(false)

	mirror := k8s.New(k8s.Config{Client: client, DataDir: t.TempDir(), Warnings: warnings, Logger: slog.New(slog.DiscardHandler)})
	running.Go(func() { mirror.Run(ctx) })
	await(true)
}

func TestOnlyUnreadServicesAndNodesMakeAnAgentOutdated(t *testing.T) {
	require.True(t, hidesBackends(health.Warning{Code: "kubernetes-unread", Subject: "EndpointSlice"}))
	require.False(t, hidesBackends(health.Warning{Code: "kubernetes-unread", Subject: "NetworkPolicy"}))
	require.False(t, hidesBackends(health.Warning{Code: "kubernetes-slow"}))
}
