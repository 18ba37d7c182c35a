// Package mutations checks "weir policy ci" against the real helm and helmfile.
//
// # What
//
// The gate has to predict what a change does to a chart, also under values that nobody gave it. Examples cannot
// cover that, so the test changes one line at a time and lets the real program render both sides, with the
// defaults and with each set of switches.
//
//   - If policies, selected labels or named ports differ, the gate must not say that nothing differs, and must
//     not pass an opening. Silence is fair, and counted apart, if the printed manifests have equal verdicts.
//   - hostNetwork, Multus networks, hooks and lookup conditions must be reported whatever the verdicts are.
//   - If all renderings are the same, the gate should pass. The test logs the share.
//
// A project is a folder NAME with a chart or a helmfile, and a file NAME.yaml with the fields of projectSettings.
//
// # Neighbours
//
// Weir itself computes the verdicts of the printed manifests; test/cases and test/differential check those.
//
// # Rules
//
// Import nothing of the gate, and write the switches by hand.
//
// # Try it
//
//	make e2e SUBJECT=mutations
//	go test ./test/mutations -v -args -seed 2 -mutations 100 -projects /tmp/charts -cache /tmp/renderings
//	go test ./test/mutations -v -args -only orders/7 -keep /tmp/kept
package mutations
