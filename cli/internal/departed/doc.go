// Package departed completes the agents' history with the copies of the nodes that have left or do not answer.
//
// It compares the clocks of the API server, the operator and the nodes, with minutes of slack. That decides only
// what the coverage says, and never a verdict. internal/history/copies has the format.
package departed
