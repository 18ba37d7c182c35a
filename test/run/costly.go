package main

import (
	"path"
	"slices"
)

// costlyTests take much CPU. "make test" leaves them out, so a part of the soak must run each of them.
// "make e2e" also runs those under test/.
var costlyTests = []string{
	"TestBothSpellingsUpgradeEachReleaseWithReusedValues",                // install
	"TestTheAPIServerAcceptsLowLimitsWithTheReusedDefaultsOfEachRelease", // install
	"TestSampledCasesAcrossNodes",                                        // test/cluster
	"TestTheLabProbesServices",                                           // test/cluster
	"TestTheShopWithEachStore",                                           // test/cluster
	"TestTheStoreChangesUnderTraffic",                                    // test/cluster
	"TestMutations",                                                      // test/differential
	"TestB52ChurnOfTwoNodesLeavesNothing",                                // test/node
	"TestSampledCasesByLivePackets",                                      // test/node
	"TestTheShopRunsFromThePackages",                                     // test/ops
	"TestFloodsBreakNoIdleConnectionOfOthers",                            // test/services
	"TestRareCombinationsWorkBesideKubeProxy",                            // test/twin
	"TestExplanationsAgreeWithPacketsOnOneNode",                          // test/twin

	// Those of test/faults need a second build of the agent.
	"TestReleaseBinariesHaveNoFaultPoints",
	"TestKillAtEachPointLeavesTheStateEqual",
	"TestModelEqualsTablesAndKernel",
	"TestScriptsThatOnceFailed",
	"TestPlantedFaultsAreFoundByTheModel",
}

// withoutNames removes some tests from a list whose entries have the form "package.Test".
func withoutNames(tests, names []string) []string {
	return slices.DeleteFunc(tests, func(test string) bool { return slices.Contains(names, path.Ext(test)[1:]) })
}
