package history

import "strings"

// maxSearchedLabels is the usual ndots of a pod. A resolver tries a longer name as it is before it adds a suffix.
const maxSearchedLabels = 5

// SearchedNames returns the names from which a resolver may have made the query of a row, by adding a domain of its
// search list. The proxy answers a denied query by NXDOMAIN, so the client goes on to the name itself.
func (r *Row) SearchedNames(isNamespace func(name string) bool) (names []string) {
	if r.Request.Protocol != "DNS" || r.Widened() {
		return nil
	}

	// The client needs the full name of a Service, even if a rule allows its short form.
	parts := strings.Split(r.Request.Name, ".")
	if len(parts) > 2 && parts[2] == "svc" && isNamespace(parts[1]) {
		return nil
	}

	// A suffix of one label is more likely a country's, as in example.com.au, than a search domain.
	for n := 2; n <= min(len(parts)-2, maxSearchedLabels); n++ {
		names = append(names, strings.Join(parts[:n], "."))
	}
	return names
}

// Query is a name that a workload has looked up.
type Query struct {
	Client Workload
	Name   string
}

// Queries returns those of some rows.
func Queries(rows []*Row) map[Query]bool {
	all := map[Query]bool{}
	for _, r := range rows {
		if r.Request.Protocol == "DNS" {
			all[Query{r.Client(), r.Request.Name}] = true
		}
	}
	return all
}
