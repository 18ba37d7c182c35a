package kubeclient

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/portforward"
	"k8s.io/client-go/transport/spdy"
	"k8s.io/streaming/pkg/httpstream"
)

const relayPort = "4245"

// DialRelay connects to a relay by a port-forward without a local port. The connection ends with ctx.
func (c *Client) DialRelay(ctx context.Context, pod Pod) (net.Conn, error) {
	return c.dial(ctx, pod, func(ctx context.Context, far net.Conn) error {
		tunnel, err := c.openTunnel(pod)
		if err == nil {
			context.AfterFunc(ctx, func() { _ = tunnel.Close() })
			err = forward(tunnel, far)
		}
		if err != nil {
			return fmt.Errorf("pod %s/%s: %w", pod.Namespace, pod.Name, right{"create", "pods/portforward", pod.Namespace}.explain(err))
		}
		return nil
	})
}

func (c *Client) openTunnel(pod Pod) (httpstream.Connection, error) {
	u := c.url(pod.path("portforward"), nil)
	websocket, err := portforward.NewSPDYOverWebsocketDialerForStreaming(u, c.config)
	if err != nil {
		return nil, err
	}
	transport, upgrader, err := spdy.RoundTripperFor(c.config)
	if err != nil {
		return nil, err
	}
	plain := spdy.NewDialerForStreaming(upgrader, &http.Client{Transport: transport}, http.MethodPost, u)

	tunnel, _, err := portforward.NewFallbackDialerForStreaming(websocket, plain, needsSPDY).Dial(portforward.PortForwardProtocolV1Name)
	return tunnel, err
}

// forward copies between conn and the relay's port until one of them ends.
func forward(tunnel httpstream.Connection, conn net.Conn) error {
	open := func(kind string) (httpstream.Stream, error) {
		header := http.Header{}
		header.Set(corev1.StreamType, kind)
		header.Set(corev1.PortHeader, relayPort)
		header.Set(corev1.PortForwardRequestIDHeader, "0")
		return tunnel.CreateStream(header)
	}

	problems, err := open(corev1.StreamTypeError)
	if err != nil {
		return err
	}
	data, err := open(corev1.StreamTypeData)
	if err != nil {
		return err
	}

	go func() {
		if n, _ := io.Copy(io.Discard, problems); n > 0 {
			_ = tunnel.Close()
		}
	}()
	go func() { _, _ = io.Copy(data, conn) }() // the other direction ends too
	if _, err = io.WriteString(conn, Greeting); err == nil {
		_, err = io.Copy(conn, data)
	}
	return err
}
