package workload

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestTheNamesOfAServiceAreTakenApart(t *testing.T) {
	for name, want := range map[string]ServiceName{
		"db.shop":                         {Service: "db", Namespace: "shop", IsShort: true},
		"DB.shop.svc.":                    {Service: "db", Namespace: "shop"},
		"db-0.db.shop.svc.cluster.local.": {Pod: "db-0", Service: "db", Namespace: "shop"},
		"db.shop.svc.east.local":          {Service: "db", Namespace: "shop", HasOtherDomain: true},
		"db.svc.svc":                      {Service: "db", Namespace: "svc"},
		"db":                              {},
		"shop.svc.cluster.local":          {},
		"a.b.example.org":                 {},
	} {
		require.Equal(t, want, ParseServiceName(name), name)
	}
}

func FuzzTheFullNameLeadsToTheSameService(f *testing.F) {
	f.Add("db-0.db.shop")
	f.Add("svc.svc.svc.svc")
	f.Fuzz(func(t *testing.T, text string) {
		if name := ParseServiceName(text); name.Service != "" && name.Namespace != "" {
			require.Equal(t, name.Key(), ParseServiceName(name.Full()).Key())
		}
	})
}
