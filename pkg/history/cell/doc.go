// Package cell is the agent's module for open denials. It joins the recorder, the explainer and the API server.
//
// # JOIN internal/history/copies/writer/cell
//
// Package cell runs the writer of the history's copy in the agent.
package cell
