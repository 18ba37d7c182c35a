// This program uses names of the first release that have moved since.
package main

import (
	"errors"
	"fmt"

	"github.com/weirnet/weir/pkg/api"
	"github.com/weirnet/weir/pkg/client"
	"github.com/weirnet/weir/pkg/filesource"
	"github.com/weirnet/weir/pkg/lab"
	"github.com/weirnet/weir/pkg/maps/metricsmap"
	"github.com/weirnet/weir/pkg/monitor"
	"github.com/weirnet/weir/pkg/policy/casefile"
	_ "github.com/weirnet/weir/pkg/policy/format"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/lint"
	"github.com/weirnet/weir/pkg/policy/simulate"
	"github.com/weirnet/weir/pkg/policy/suggest"
	"github.com/weirnet/weir/pkg/policy/testfile"
	"github.com/weirnet/weir/pkg/policy/types"
)

var (
	_ casefile.Case
	_ lint.Finding
	_ suggest.Options
	_ = k8s.References{Groups: map[string]*k8s.CIDRGroup{"a": {Name: "a"}}}
	_ = api.Validation{Problems: []api.Problem{{File: "a"}}}
)

func main() {
	client.New("none.sock", "test").Close()
	fmt.Println(simulate.Letter(types.Deny, types.Allow), simulate.Table{Family: testfile.IPv4}.Family, lab.Letter(lab.Result{Passed: true}, nil))
	port, err := testfile.ParsePort("53/UDP")
	fmt.Println(port.Number, port.Proto, err)
	fmt.Println(len(filesource.Errors([]filesource.Problem{{Warning: true}, {}})))
	fmt.Println(monitor.Event{Type: monitor.Drop}.Type, monitor.FlagNames(0x12), metricsmap.ReasonEventLost)
	fmt.Println(k8s.YAMLError(errors.New("yaml: line 3: did not find expected key")))
}
