package k8s

import (
	"fmt"
	"slices"
	"strings"

	"github.com/weirnet/weir/pkg/egress"
	"github.com/weirnet/weir/pkg/policy/api"
)

// Remark explains an unusual form in a valid policy of cilium.io.
type Remark struct {
	Path    string
	Meaning string
	Fix     string // empty: the form is harmless
}

// Remarks lists the unusual forms of a valid object.
func (o Object) Remarks() []Remark {
	if !isCilium(o.Kind) && o.Kind != egress.Kind {
		return nil
	}
	t := newTranslator(&o, Options{})
	t.policies()
	if o.lines != nil {
		t.remarkNulls((*jsonField)(o.lines), "")
	}
	return t.remarks
}

func isCilium(kind string) bool { return kind == api.KindNamespaced || kind == api.KindClusterwide }

func (t *translator) remark(path, fix, format string, args ...any) {
	t.remarks = append(t.remarks, Remark{path, fmt.Sprintf(format, args...), fix})
}

func (t *translator) remarkNulls(f *jsonField, path string) {
	if path != "" && !strings.HasPrefix(path, "spec") {
		return
	}

	switch v := f.value.(type) {
	case nil:
		fix := "give it a value, or remove it"
		if slices.Contains(descriptiveFields, f.name) {
			fix = ""
		}
		t.remark(path, fix, "%s has no value (null), so it counts as missing and restricts nothing", f.name)
	case jsonObject:
		for i := range v {
			t.remarkNulls(&v[i], join(path, v[i].name))
		}
	case jsonList:
		for i := range v {
			t.remarkNulls(&v[i], element(path, i))
		}
	}
}
