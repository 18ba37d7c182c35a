// Package cell runs the writer of the history's copy in the agent.
package cell
