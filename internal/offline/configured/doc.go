// Package configured finds the addresses in the configuration of a pod: its variables, arguments and ConfigMaps.
//
// They show calls that are too rare for a record. They are precise, but cover only about half of all calls, because
// addresses also live in code, Secrets and databases. So they cause warnings, and a rule only on request.
// The inventory resolves them to Services.
//
// # Rules
//
// No Secret is read. Of a value, only host and port leave this package, and text that may be a password is never taken for either.
package configured
