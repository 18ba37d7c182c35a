package cmd

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirnet/weir/cli/kubeclient"
	"github.com/weirnet/weir/cli/livecluster"
	"github.com/weirnet/weir/cli/mesh"
	"github.com/weirnet/weir/cli/sysdump"
)

const (
	nodeDumpTimeout = endpointsTimeout + 4*partTimeout
	maxClusterDump  = 1 << 30 // bytes, in memory
)

// dumpCluster returns one archive with the parts of each node below nodes/NAME. No nodes mean all.
func (a *app) dumpCluster(ctx context.Context, live *liveCluster, nodes []string, redact bool) ([]byte, error) {
	kube, pods, err := live.agents(ctx)
	if err != nil {
		return nil, err
	}

	if len(nodes) == 0 {
		nodes = slices.Collect(maps.Keys(pods.Agents))
	}
	slices.Sort(nodes)

	var file bytes.Buffer
	var mu sync.Mutex // for file, archive and a.errOut
	archive := zip.NewWriter(&file)
	if err := dumpPeers(ctx, kube, archive, redact); err != nil {
		return nil, err
	}

	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(livecluster.ExecsAtOnce)
	for i, node := range slices.Compact(nodes) {
		folder := "nodes/" + node + "/"
		if redact {
			folder = fmt.Sprintf("nodes/%d/", i+1)
		}

		calls.Go(func() error {
			pod, err := pods.Agent(node)
			if err != nil {
				return err
			}

			parts, problem := dumpAgent(ctx, kube, pod, redact)
			if kubeclient.IsForbidden(problem) || ctx.Err() != nil {
				return problem
			}
			if problem != nil {
				if parts, err = dumpLogs(ctx, kube, pod, redact, problem); err != nil {
					return err
				}
			}

			mu.Lock()
			defer mu.Unlock()
			if problem != nil {
				_, _ = fmt.Fprintf(a.errOut, "warning: collecting only the logs of the node %s: %s\n", node, printable(problem.Error()))
			}
			if file.Len() > maxClusterDump {
				return errors.New("the archive would exceed 1 GiB; choose some nodes with --node")
			}
			return copyParts(archive, folder, parts)
		})
	}

	comment := sysdump.Mark + " of a cluster, " + time.Now().UTC().Format(time.RFC3339)
	if redact {
		comment += ", redacted with other aliases on each node"
	}
	err = errors.Join(calls.Wait(), archive.SetComment(comment), archive.Close())
	return file.Bytes(), err
}

// dumpPeers adds the state of the mesh, if the cluster is in one. It reads no Secret.
func dumpPeers(ctx context.Context, kube *kubeclient.Client, to *zip.Writer, redact bool) error {
	peers, problem := mesh.Status(ctx, kube)
	if len(peers) == 0 && problem == nil {
		return nil
	}

	d := dump{Archive: sysdump.New(redact)}
	d.json("peers.json", peers, problem)
	data, err := d.Close()
	if err != nil {
		return err
	}
	parts, err := zip.NewReader(bytes.NewReader(data), int64(len(data)))
	if err != nil {
		return err
	}
	return copyParts(to, "mesh/", parts)
}

func dumpAgent(ctx context.Context, kube *kubeclient.Client, pod kubeclient.Pod, redact bool) (*zip.Reader, error) {
	ctx, cancel := context.WithTimeout(ctx, nodeDumpTimeout)
	defer cancel()

	data, err := kube.Run(ctx, pod, "sysdump", "--file=-", fmt.Sprint("--redact=", redact))
	if err != nil {
		return nil, err
	}
	return zip.NewReader(bytes.NewReader(data), int64(len(data)))
}

// dumpLogs stands in for the archive of a pod in which no command runs, such as one that keeps crashing.
func dumpLogs(ctx context.Context, kube *kubeclient.Client, pod kubeclient.Pod, redact bool, problem error) (*zip.Reader, error) {
	archive := sysdump.New(redact)
	archive.Add("status.json", nil, problem)
	log, err := kube.Log(ctx, pod)
	archive.Add("logs/agent.log", log, err)

	data, err := archive.Close()
	if err != nil {
		return nil, err
	}
	return zip.NewReader(bytes.NewReader(data), int64(len(data)))
}

// copyParts adds parts below a folder, without unpacking them.
func copyParts(to *zip.Writer, folder string, from *zip.Reader) error {
	for _, part := range from.File {
		header := part.FileHeader
		header.Name = folder + part.Name
		if !fs.ValidPath(header.Name) {
			return fmt.Errorf("the part %q has an invalid name; leave its node out with --node", header.Name)
		}

		r, err := part.OpenRaw()
		if err != nil {
			return err
		}
		w, err := to.CreateRaw(&header)
		if err != nil {
			return err
		}
		if _, err := io.Copy(w, r); err != nil {
			return err
		}
	}
	return nil
}
