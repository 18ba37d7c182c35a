// Package defaults measures agents with the settings that the chart renders, on a real API server with the
// store crd. The baselines are nodes of the same cluster with the plugin ptp or the path of flannel, with and without
// kube-proxy, which has its default mode iptables.
//
//	test/kube/programs.sh bench
//	go test -run '^$' -bench . -benchtime 1x ./test/bench/defaults
//
// Each figure is the median of the ratios within its rounds. A policy isolates all pods in both directions.
package defaults
