// Package amend adds rules to the policy files of a folder.
//
// Open reads the plain YAML files. Add puts each rule into the workload's own policy. Without such a policy, as for
// a template, the rule gets a new one, in the file NAMESPACE/WORKLOAD.yaml or beside the workload's other policies.
// Save writes the files that have changed.
//
// # Neighbours
//
// Package denials finds the rules. Package yamledit keeps the rest of each text.
//
// # Rules
//
// Files only grow, and get no rule twice. Templates and links are never changed. Each file is replaced as a whole;
// if one cannot be written, the earlier ones are restored.
package amend
