// Package twin lets plain Linux write the expectations for Weir's data plane.
//
// An expectation that we wrote finds only the faults that we thought of. So seeded scenarios run on
// one cluster with the plugin ptp, plain routes and the real kube-proxy, and at the same time on a
// cluster for each mode of Weir. All have the same addresses and watch the same API server. What
// works on plain Linux must work alike with Weir, but for the differences that docs/services.md lists.
//
// A round plays many scenarios side by side, so that they share the waits for changed objects:
//
//	create Services, talk, change backends, talk, [stop agents, talk, start them, talk,] stay idle
//
// To cover something new, add a field to scenario, draw it in newScenario, and act on it in client.
//
//	make twin                                  # new seeds for 30 minutes
//	make twin TWIN='-seed 7 -only 12 -rounds 1 -modes tunnel'
//	make twin TWIN='-seed 1 -rounds 4 -release 028dd4f0'
//	make twin PART=Egress                      # only the egress gateway, beside plain NAT
//
// The same clusters test that explanations, remedies and the check of enforcement agree with packets.
package twin
