package connections

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// WatchLinks calls changed once it listens, and after each change of the node's links, until ctx ends.
func WatchLinks(ctx context.Context, changed func()) error {
	socket, err := netlink.Dial(unix.NETLINK_ROUTE, &netlink.Config{Groups: unix.RTMGRP_LINK})
	if err != nil {
		return fmt.Errorf("watch the node's links: %w", err)
	}
	defer func() { _ = socket.Close() }()
	defer context.AfterFunc(ctx, func() { _ = socket.SetDeadline(time.Now()) })()

	for ctx.Err() == nil {
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // lost events are a change too
			return fmt.Errorf("watch the node's links: %w", err)
		}
		changed()
		_, err = socket.Receive()
	}
	return nil
}
