package inventory

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// Package suggest replays the pods of real controllers.

func podOf(name, owner, labels string, connections ...int) LabelledPod {
	p := LabelledPod{Name: name, Owner: owner, Labels: map[string]string{}, Connections: connections}
	for _, label := range strings.Fields(labels) {
		key, value, _ := strings.Cut(label, "=")
		p.Labels[key] = value
	}
	return p
}

func TestTheFirstPodsSelectorAndDoubt(t *testing.T) {
	behindService := func(p LabelledPod) LabelledPod {
		p.Services = []Service{{Name: "web", Selector: map[string]string{"app": "web"}}}
		return p
	}

	ownedBy := func(owner, labels string) LabelledPod {
		p := podOf("", owner, labels)
		p.OwnerSelector = p.Labels
		return p
	}

	for name, c := range map[string]struct {
		pods            []LabelledPod
		narrow          bool
		selector, doubt string
	}{
		"naming labels are kept, and no others": {
			pods:     []LabelledPod{podOf("web-0", "StatefulSet/web", "app=web component=api team=red version=v1", 1)},
			selector: "app=web,component=api",
		},
		"an abbreviation is no random suffix": {
			pods:     []LabelledPod{podOf("", "Deployment/api-grpc", "app=api-grpc", 1)},
			selector: "app=api-grpc",
		},
		"without a naming label, all that a person wrote count": {
			pods:     []LabelledPod{podOf("", "Deployment/web", "env=prod tier=front", 1)},
			selector: "env=prod,tier=front",
		},
		"a Service's selector covers the next instance": {
			pods:     []LabelledPod{behindService(podOf("", "Deployment/web", "app=web instance=first", 1))},
			selector: "app=web",
		},
		"versions behind one Service are one workload": {
			pods: []LabelledPod{
				behindService(podOf("", "Deployment/web-v1", "app=web version=v1", 1)),
				behindService(podOf("", "Deployment/web-v2", "app=web version=v2", 2)),
			},
			selector: "app=web",
		},
		"a lasting label separates before a role": {
			pods: []LabelledPod{
				podOf("pg-1", "Cluster/pg", "cluster=pg a-role=primary kind=instance", 1),
				podOf("", "Deployment/pooler", "cluster=pg kind=pooler", 2),
			},
			selector: "cluster=pg,kind=instance",
		},
		"a neighbour with more labels is kept out by a key": {
			pods:     []LabelledPod{podOf("", "Deployment/web", "app=web", 1), podOf("", "Job/migrate", "app=web task=migrate", 2)},
			selector: "app=web,!task",
		},
		"a neighbour with the same labels is named": {
			pods:     []LabelledPod{podOf("", "Deployment/web", "app=web", 1), podOf("", "CronJob/report", "app=web", 2)},
			selector: "app=web",
			doubt:    "no label separates it from CronJob/report",
		},
		"the next Job has another name": {
			pods:     []LabelledPod{podOf("", "Job/load-x7k2p", "job-name=load-x7k2p", 1)},
			selector: "job-name=load-x7k2p",
			doubt:    "job-name=load-x7k2p, which may change",
		},
		"the own selector tells a primary from its replica, also behind one Service": {
			pods: []LabelledPod{
				behindService(ownedBy("Deployment/main", "app=web role=primary")),
				behindService(ownedBy("Deployment/copy", "app=web role=replica")),
			},
			selector: "app=web,role=primary",
		},
		"the twins of a release behind one Service are one workload": {
			pods: []LabelledPod{
				behindService(ownedBy("Deployment/web", "app=web track=stable")),
				behindService(ownedBy("Deployment/web-next", "app=web track=canary")),
			},
			selector: "app=web",
		},
		"a manager and its workers have one owner and two selectors": {
			pods: []LabelledPod{
				behindService(podOf("train-x7k2p", "Training/train", "app=web role=manager", 1)),
				behindService(podOf("train-b9d4q", "Training/train", "app=web role=worker", 2)),
			},
			selector: "app=web,role=manager",
		},
		"a narrow selector is the owner's, although no neighbour is known": {
			pods:     []LabelledPod{ownedBy("Deployment/web", "app=web tier=front app.kubernetes.io/version=1")},
			narrow:   true,
			selector: "app=web,tier=front",
		},
		"a narrow selector keeps another revision out": {
			pods:     []LabelledPod{ownedBy("Deployment/web-v1", "app=web revision-hash=a"), ownedBy("Deployment/web-v2", "app=web revision-hash=b")},
			narrow:   true,
			selector: "app=web,revision-hash=a",
		},
		"users with different connections stay apart": {
			pods:     []LabelledPod{podOf("lab-amara", "", "app=lab user=amara", 1), podOf("lab-wei", "", "app=lab user=wei", 2)},
			selector: "app=lab,user=amara",
			doubt:    "--ignore-label user",
		},
	} {
		chosen := ChooseSelectors(c.pods, SelectorOptions{Narrow: c.narrow})[0]
		assert.Equal(t, c.selector, chosen.Selector.String(), name)
		assert.Contains(t, chosen.Doubt, c.doubt, name)
		assert.Equal(t, c.doubt == "", chosen.Doubt == "", "%s: %s", name, chosen.Doubt)
	}
}

func TestASelectorMatchesItsPodsAndNoOthersWithoutADoubt(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		pods := rapid.SliceOfNDistinct(rapid.Custom(func(t *rapid.T) LabelledPod {
			return LabelledPod{
				Name:        rapid.SampledFrom([]string{"", "web-0", "web-1", "db-x7k2p"}).Draw(t, "name"),
				Owner:       rapid.SampledFrom([]string{"", "Deployment/web", "Deployment/web-2", "Cluster/db", "Job/db-1"}).Draw(t, "owner"),
				Connections: rapid.SliceOfN(rapid.IntRange(1, 2), 0, 2).Draw(t, "connections"),
				Labels: rapid.MapOf(
					rapid.SampledFrom([]string{"app", "role", "a.io/run", "job-name"}),
					rapid.SampledFrom([]string{"web", "db", "primary", "web-1", "x7k2p"})).Draw(t, "labels"),
			}
		}), 1, 6, func(p LabelledPod) string { return p.Name + p.Owner + set(p.Labels).String() }).Draw(t, "pods")

		chosen := ChooseSelectors(pods, SelectorOptions{})
		for i, w := range chosen {
			require.True(t, w.Selector.Matches(pods[i].Labels), "%v", w)
			for j, other := range chosen {
				if other != w && w.Doubt == "" && !w.Selector.IsOpen() {
					require.False(t, w.Selector.Matches(pods[j].Labels), "%v", w)
				}
			}
		}

		slices.Reverse(pods)
		again := ChooseSelectors(pods, SelectorOptions{})
		slices.Reverse(again)
		require.Equal(t, chosen, again)
	})
}
