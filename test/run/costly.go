package main

// costlyTests take much CPU. "make e2e" runs them only with their SUBJECT, and CI leaves them to the soak.
var costlyTests = []string{
	"TestBothSpellingsUpgradeEachReleaseWithReusedValues",                // install
	"TestTheAPIServerAcceptsLowLimitsWithTheReusedDefaultsOfEachRelease", // install
	"TestLongListsSurviveAnUpgradeAndTheWayBack",                         // test/cluster
	"TestChangesApplyBesideSilentWatches",                                // test/apisource
	"TestSampledCasesAcrossNodes",                                        // test/cluster
	"TestTheLabProbesServices",                                           // test/cluster
	"TestTheShopWithEachStore",                                           // test/cluster
	"TestTheStoreChangesUnderTraffic",                                    // test/cluster
	"TestJSONFieldsOfTheFirstReleaseStandBesideTheNewOnes",               // test/compat
	"TestMutations", // test/differential
	"TestTheMapOfLargeClustersAndAFolderInChromium",         // test/hubble
	"TestB52ChurnOfTwoNodesLeavesNothing",                   // test/node
	"TestLowestCasesByLivePackets",                          // test/node
	"TestSampledCasesByLivePackets",                         // test/node
	"TestTheShopRunsFromThePackages",                        // test/ops
	"TestFloodsBreakNoIdleConnectionOfOthers",               // test/services
	"TestOutsideTraffic",                                    // test/services
	"TestChangesOfModeBreakNoAllowedConnectionBetweenNodes", // test/twin
	"TestRareCombinationsWorkBesideKubeProxy",               // test/twin
	"TestExplanationsAgreeWithPacketsOnOneNode",             // test/twin

	// Those of test/faults need a second build of the agent.
	"TestReleaseBinariesHaveNoFaultPoints",
	"TestKillAtEachPointLeavesTheStateEqual",
	"TestModelEqualsTablesAndKernel",
	"TestScriptsThatOnceFailed",
	"TestPlantedFaultsAreFoundByTheModel",
}
