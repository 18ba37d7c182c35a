package main

// costlyTests take much CPU. "make e2e" runs them only with their SUBJECT, and CI leaves them to the soak.
var costlyTests = []string{
	"TestBothSpellingsUpgradeEachReleaseWithReusedValues",                // install
	"TestTheAPIServerAcceptsLowLimitsWithTheReusedDefaultsOfEachRelease", // install
	"TestOwnKindsOnARealAPIServer",                                       // operator
	"TestEtcdUnderTraffic",                                               // test/cluster
	"TestLongListsSurviveAnUpgradeAndTheWayBack",                         // test/cluster
	"TestChangesApplyBesideSilentWatches",                                // test/apisource
	"TestSampledCasesAcrossNodes",                                        // test/cluster
	"TestTheLabProbesServices",                                           // test/cluster
	"TestTheShopWithEachStore",                                           // test/cluster
	"TestTheStoreChangesUnderTraffic",                                    // test/cluster
	"TestJSONFieldsOfTheFirstReleaseStandBesideTheNewOnes",               // test/compat
	"TestMutations",                                                      // test/differential
	"TestTheMapOfLargeClustersAndAFolderInChromium",                      // test/hubble
	"TestThePageShowsWhatThePacketsGetOnTwoNodes",                        // test/hubble
	"TestADenialIsOpenWhileTheNextCallWouldFail",                         // test/laptop
	"TestTheReadmeHoldsBesideASecondEngine",                              // test/laptop
	"TestB52ChurnOfTwoNodesLeavesNothing",                                // test/node
	"TestLowestCasesByLivePackets",                                       // test/node
	"TestSampledCasesByLivePackets",                                      // test/node
	"TestTheShopRunsFromThePackages",                                     // test/ops
	"TestFloodsBreakNoIdleConnectionOfOthers",                            // test/services
	"TestOutsideTraffic",                                                 // test/services
	"TestChangesOfModeBreakNoAllowedConnectionBetweenNodes",              // test/twin
	"TestTheUsualRulesWorkOnTheUsualClusters",                            // test/twin
	"TestRareCombinationsWorkBesideKubeProxy",                            // test/twin
	"TestNoApplicationCanTellTheProxyFromPlainLinux",                     // test/twin
	"TestExplanationsAgreeWithPacketsOnOneNode",                          // test/twin

	// These need a second build of the agent. Those without a comment are in test/faults.
	"TestANodeEnforcesWhatTheAPIServerSaysNow",                           // test/apisource/partial
	"TestListsChangeUnderTrafficWhileTheIPCacheIsLateAndAgentsAreKilled", // test/cluster
	"TestReleaseBinariesHaveNoFaultPoints",
	"TestKillAtEachPointLeavesTheStateEqual",
	"TestModelEqualsTablesAndKernel",
	"TestScriptsThatOnceFailed",
	"TestPlantedFaultsAreFoundByTheModel",
}
