package ui

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"
	"path"
	"slices"
	"strings"

	"sigs.k8s.io/yaml"

	"github.com/weirnet/weir/api/flow/v1"
	"github.com/weirnet/weir/api/v1/gen"
	"github.com/weirnet/weir/offline/simulate"
	"github.com/weirnet/weir/offline/suggest"
	"github.com/weirnet/weir/offline/yamltext"
	"github.com/weirnet/weir/pkg/policy/k8s"
	"github.com/weirnet/weir/pkg/policy/types"
)

// RemedyDirectory is the input of a table, without the peers of a mesh. Cluster was made from Sketch.
type RemedyDirectory struct {
	Sketch  simulate.Sketch
	Cluster *simulate.Cluster
}

// offer is a Remedy for a cell in the making.
type offer struct {
	RemedyDirectory
	Remedy
	cell      simulate.Cell
	documents [][]byte
	added     []*types.Policy
}

// ForCell returns the remedy for all connections of a cell, given the verdicts about its examples.
// It tries the policies, and names everything else that they change.
func (d RemedyDirectory) ForCell(cell simulate.Cell, verdicts []*flowv1.Judgement) (Remedy, error) {
	o := &offer{RemedyDirectory: d, cell: cell}
	for _, dir := range []types.Direction{types.Egress, types.Ingress} {
		if err := o.allowAt(dir, verdicts); err != nil {
			o.Obstacles = append(o.Obstacles, fmt.Sprintf("At %s, %s.", dir, err))
		}
	}
	if o.Obstacles != nil || o.documents == nil {
		return Remedy{Obstacles: o.Obstacles}, nil
	}

	after, err := o.clusterWithPolicies()
	if err != nil {
		return Remedy{}, err
	}
	if !after.Allows(cell) {
		return Remedy{Obstacles: []string{staysDenied}}, nil
	}

	difference, err := simulate.Diff(d.Cluster, after, simulate.Query{})
	if err != nil {
		return Remedy{}, err
	}
	for _, c := range cell.Beyond(difference.Changes) {
		o.Others = append(o.Others, OtherChange{From: c.From, To: c.To, Ports: c.Ports.String(), Family: c.Family, Verdict: c.New.Verdict})
	}

	text, err := yamltext.Format(bytes.Join(o.documents, []byte("---\n")))
	o.YAML = string(text)
	return o.Remedy, err
}

// allowAt adds a policy for each workload at one end, if that end denies in any family.
func (o *offer) allowAt(dir types.Direction, verdicts []*flowv1.Judgement) error {
	var denial *flowv1.Judgement
	var notes []string
	for _, j := range verdicts {
		switch {
		case j.Direction != dir.String():
		case !j.Denied:
			notes = append(notes, engineNotes(j)...)
		default:
			overrides, err := cause(gen.Event{}, j)
			if err != nil {
				return err
			}
			denial = j
			notes = append(notes, overrides...)
		}
	}
	o.note(notes...)
	if denial == nil {
		return nil
	}

	own, other := o.cell.From, o.cell.To
	if dir == types.Ingress {
		own, other = other, own
	}
	ends := o.Cluster.EndsOf(own)
	if !ends[0].Pod {
		return suggest.ErrNoPod
	}

	subjects, err := o.selectPods(ends)
	if err != nil {
		return err
	}
	peers, err := o.peersOf(other, ends)
	if err != nil {
		return err
	}

	for _, s := range subjects {
		grant := suggest.Grant{
			Name:      o.policyName(s, dir, other),
			Subject:   s.Pods,
			Direction: dir,
			Peers:     peers,
			Ports:     o.cell.Ports(),
			Isolating: isolatingPolicies(denial),
		}
		if err := o.add(grant); err != nil {
			return err
		}
	}
	return nil
}

// policyName has a checksum, which keeps the policy of one cell from replacing that of another.
func (o *offer) policyName(s selected, dir types.Direction, other simulate.Party) string {
	word := "to"
	if dir == types.Ingress {
		word = "from"
	}

	short := func(name string) string { return name[:min(len(name), 24)] }
	peer, _, _ := strings.Cut(other.Name, "+")
	if other.Blocks == nil {
		peer = path.Base(peer[strings.Index(peer, ":")+1:])
	}
	sum := crc32.ChecksumIEEE(fmt.Append(nil, s.Selector, other.Members, other.Blocks, o.cell.Ports()))
	return fmt.Sprintf("allow-%s-%s-%s-%06x", short(s.name), word, short(peer), sum>>8)
}

func (o *offer) add(grant suggest.Grant) error {
	result, err := grant.Policy()
	if err != nil {
		return err
	}

	object := result.Objects[0]
	text, notWritten := yaml.Marshal(object.Value)
	translation, err := k8s.Translate(object, k8s.Options{ClusterName: grant.Subject.Cluster})
	o.documents = append(o.documents, text)
	o.added = append(o.added, translation.Policies...)
	o.note(result.Notes...)
	return errors.Join(notWritten, err)
}

func (o *offer) note(notes ...string) {
	for _, note := range notes {
		if !slices.Contains(o.Notes, note) {
			o.Notes = append(o.Notes, note)
		}
	}
}

func (o *offer) clusterWithPolicies() (*simulate.Cluster, error) {
	s := o.Sketch
	s.Policies = slices.Concat(s.Policies, o.added)

	world, err := s.World()
	if err != nil {
		return nil, err
	}
	return simulate.New(world, nil)
}
