package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"time"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/encryption/wireguard"
	"github.com/weirnet/weir/pkg/util/wait"
)

const bareWireGuard = "plain routing over WireGuard"

// measureEncryption compares the encrypted tunnel with pods that are routed straight into the same
// implementation of WireGuard. The outer packets of both have 1500 bytes.
func measureEncryption(ctx context.Context, o options, r *report) (err error) {
	var end teardown
	defer func() { err = errors.Join(err, end.run()) }()

	dir := filepath.Join(o.state, "wireguard")
	bare, err := routedBed(ctx, dir, "", &end)
	if err == nil {
		bare.name = bareWireGuard
		err = encryptBed(ctx, dir, &end)
	}
	if err != nil {
		return fmt.Errorf("building the nodes of %s: %w", bareWireGuard, err)
	}
	ours, err := twoNodes(ctx, o, "encrypted", &end, "--encryption=wireguard")
	if err != nil {
		return err
	}

	beds := []bed{bare, ours}
	for _, b := range beds { // it waits for the handshake
		if err := runIn(ctx, b.client, "ping -c1 -w30 "+b.addr.String()); err != nil {
			return err
		}
	}
	all, err := timeBeds(ctx, o, beds, roundTrips)
	if err != nil {
		return err
	}

	nsPerByte, err := timeStreams(ctx, o, beds)
	if err != nil {
		return err
	}

	implementation := "the kernel's WireGuard"
	if wireguard.ProbeKernel() != nil {
		implementation = "wireguard-go"
	}
	addLines := func(what string, aim float64, samples map[string][]float64) {
		r.add(line{What: implementation + " " + what, Unit: "ns"}.medianOf(samples[bareWireGuard]))
		ratio := line{What: "encryption " + what, Unit: "x", Baseline: bareWireGuard, Aim: aim}
		r.add(ratio.medianOf(ratios(samples[ours.name], samples[bareWireGuard])))
	}
	addLines(roundTrips.what, 1.10, all[roundTrips])
	addLines("stream, time per byte", 1.11, nsPerByte)
	return nil
}

func runIn(ctx context.Context, ns lab.Netns, script string) error {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	return ns.Do(func() error {
		if out, err := exec.CommandContext(ctx, "sh", "-ec", script).CombinedOutput(); err != nil {
			return fmt.Errorf("%w: %s", err, out)
		}
		return nil
	})
}

// encryptBed routes the pods of a routedBed through WireGuard. wireguard-go ends with its device.
func encryptBed(ctx context.Context, dir string, end *teardown) (err error) {
	var keys [2]wireguard.PrivateKey
	for i := range keys {
		if keys[i], err = wireguard.GenerateKey(); err != nil {
			return err
		}
	}

	for i, farPod := range []string{floorB.String(), floorA.String()} {
		node := lab.Netns(filepath.Join(dir, fmt.Sprint(1+i)))
		pod := lab.Netns(filepath.Join(dir, fmt.Sprint(3+i)))
		device := fmt.Sprintf("bench%d-%d", i, os.Getpid())
		if err := runIn(ctx, node, fmt.Sprintf("ip link add %s type wireguard || wireguard-go %[1]s >/dev/null 2>&1", device)); err != nil {
			return fmt.Errorf("make a WireGuard device: %w; install wireguard-go", err)
		}
		*end = append(*end, func() error { return runIn(context.WithoutCancel(ctx), node, "ip link del "+device) })

		err := errors.Join(runIn(ctx, pod, "ip link set eth0 mtu 1440"), runIn(ctx, node, fmt.Sprintf(
			`echo %s | wg set %s private-key /dev/stdin listen-port 51820 peer %s endpoint 198.19.0.%d:51820 allowed-ips %s
			ip link set %[2]s mtu 1440 up; ip route replace %[5]s dev %[2]s`, keys[i].Reveal(), device, keys[1-i].Public(), 2-i, farPod)))
		if err != nil {
			return err
		}
	}
	return nil
}

// timeStreams returns the results of stream by the name of the bed, for a fifth of the rounds.
func timeStreams(ctx context.Context, o options, beds []bed) (map[string][]float64, error) {
	nsPerByte := map[string][]float64{}
	for range max(o.rounds/5, 1) {
		rand.Shuffle(len(beds), func(i, j int) { beds[i], beds[j] = beds[j], beds[i] })
		for _, b := range beds {
			ns, err := stream(ctx, b)
			if err != nil {
				return nil, fmt.Errorf("stream through %s: %w", b.name, err)
			}
			nsPerByte[b.name] = append(nsPerByte[b.name], ns)
		}
	}
	return nsPerByte, nil
}

// stream returns the nanoseconds for a byte of one TCP connection.
func stream(ctx context.Context, b bed) (float64, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	server := exec.CommandContext(ctx, "iperf3", "--server", "--one-off")
	if err := b.server.Do(server.Start); err != nil {
		return 0, err
	}
	defer func() {
		cancel()
		_ = server.Wait() // the client reports a failure
	}()

	var result struct {
		Error string
		End   struct {
			Received struct {
				Rate float64 `json:"bits_per_second"`
			} `json:"sum_received"`
		}
	}
	for result.End.Received.Rate == 0 { // until the server listens
		if !wait.Sleep(ctx, 100*time.Millisecond) {
			return 0, fmt.Errorf("%w; iperf3 says: %s", ctx.Err(), result.Error)
		}
		_ = b.client.Do(func() error {
			out, _ := exec.CommandContext(ctx, "iperf3", "--json", "--time=2", "--client", b.addr.String()).Output()
			return json.Unmarshal(out, &result)
		})
	}
	return 8e9 / result.End.Received.Rate, nil
}
