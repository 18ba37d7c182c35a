package cmd

import (
	"encoding/json"
	"os"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/pkg/bpf"
	"github.com/weirnet/weir/pkg/node/routerpod"
)

// defaultForChart returns the default of a flag as the chart compares it: a duration in seconds, and no value of this machine.
func defaultForChart(t *testing.T, f *pflag.Flag) (value any) {
	var err error
	switch list, isList := f.Value.(pflag.SliceValue); {
	case isList:
		value = append([]string{}, list.GetSlice()...)
	case machineDefaults[f.Name] != "":
		value = machineDefaults[f.Name]
	case f.Value.Type() == "string":
		value = f.DefValue
	case f.Value.Type() == "bool":
		value, err = strconv.ParseBool(f.DefValue)
	case f.Value.Type() == "duration":
		var d time.Duration
		d, err = time.ParseDuration(f.DefValue)
		value = d.Seconds()
	default:
		value, err = strconv.Atoi(f.DefValue)
	}
	require.NoError(t, err, "teach the chart the type of %s", f.Name)
	return value
}

func TestTheFlagsOfTheChartAreCurrent(t *testing.T) {
	const path = "../../install/chart/settings-flags.json"

	types, defaults := map[string]string{}, map[string]any{}
	(&Config{}).flags().VisitAll(func(f *pflag.Flag) {
		types[f.Name] = f.Value.Type()
		defaults[f.Name] = defaultForChart(t, f)
	})
	var modules []string
	for _, m := range (&Config{}).modules(bpf.Root{}, "") {
		modules = append(modules, m.ID)
	}
	slices.Sort(modules)

	want, err := json.MarshalIndent(map[string]any{
		"_comment":       "Written by go generate ./daemon/cmd from the agent's flags, for templates/_check.tpl. Do not edit.",
		"types":          types,
		"defaults":       defaults,
		"modules":        modules,
		"notWithChained": notWithChained,
		"maxRouters":     routerpod.MaxGrants,
		"unroutable":     routerpod.Unroutable,
	}, "", "  ")
	require.NoError(t, err)
	want = append(want, '\n')

	if *update {
		require.NoError(t, os.WriteFile(path, want, 0o644))
	}
	have, err := os.ReadFile(path)
	require.NoError(t, err)
	require.Equal(t, string(want), string(have), "run go generate ./daemon/cmd")
}
