// Package writer copies an agent's history into the WeirHistory of its node.
//
// Each write costs etcd the whole object, so only a new connection causes one, and at most every ten minutes.
// A daily write keeps the days of known rows from expiring. When the agent ends or its node is drained, one more
// write saves what is new, or says that nothing more will come. The last attempt of a denial counts as new then, because it
// keeps the denial open.
// The write for a new connection waits a minute, because more usually follow.
package writer
