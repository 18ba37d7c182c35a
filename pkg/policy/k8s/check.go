package k8s

import "github.com/weirnet/weir/pkg/policy/api"

// Check returns nil if an agent accepts a policy or CIDR group, given as the JSON of an API
// server. Otherwise the error has one line for each problem.
func Check(object []byte) error {
	d, err := FromJSON(object, "")
	if err != nil {
		return err
	}
	if d.Kind == api.KindCIDRGroup {
		_, err = d.CIDRGroup()
		return err
	}
	o, err := d.Policy()
	if err == nil {
		_, err = Translate(o, Options{})
	}
	return err
}
