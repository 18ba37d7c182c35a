package importer

import (
	"context"
	"sync"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/weirnet/weir/pkg/k8s"
	"github.com/weirnet/weir/pkg/mesh/servicemark"
	"github.com/weirnet/weir/pkg/util/wait"
)

const mcsGroupPath = "/apis/multicluster.x-k8s.io"

// keepOwnExports serves the ServiceImports that a former mesh has left, until ctx ends.
func keepOwnExports(ctx context.Context, s settings) {
	if s.Services == nil || !isAloneWithImports(ctx, s) {
		return
	}

	var group sync.WaitGroup
	defer group.Wait()
	services := s.Services(ctx, &group)

	var failure repeats
	for wait.Sleep(ctx, s.tick/2) {
		call, cancel := context.WithTimeout(ctx, time.Minute)
		err := services.Sync(call, nil)
		cancel()
		failure.log(ctx, s.Log, "the ServiceImports are not up to date; if rights are missing, apply the output of weir mesh mcs", err)
	}
}

// isAloneWithImports asks until the server has answered, because a plan without peers would delete their backends.
func isAloneWithImports(ctx context.Context, s settings) bool {
	for ; ctx.Err() == nil; wait.Sleep(ctx, s.checkEvery) {
		// Discovery needs no rights.
		_, err := k8s.At[metav1.PartialObjectMetadata](s.Client, mcsGroupPath).Get(ctx, "v1beta1")
		if k8s.NotFound(err) {
			return false
		}

		imports, err := k8s.Metadata(s.Client, mcsGroupPath+"/v1beta1/serviceimports").Selected(servicemark.Label).List(ctx)
		if k8s.Denied(err) { // another controller serves them
			return false
		}
		if installed, unknown := Installed(ctx, s.Client); err == nil && unknown == nil {
			return len(imports) > 0 && !installed
		}
	}
	return false
}
