// Package cell has the agent's modules that build on the recorded history. The module "denials" finds the open denials,
// for which it joins the recorder, the explainer and the API server. The module "history-copy" runs the writer of the
// history's copy.
package cell
