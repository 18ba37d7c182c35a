// Package cell is the agent's module for open denials. It joins the recorder, the explainer and the API server.
package cell
