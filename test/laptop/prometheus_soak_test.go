//go:build soak

package laptop

import (
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/weirnet/weir/cli/lab"
	"github.com/weirnet/weir/pkg/util/atomicfile"
	"github.com/weirnet/weir/test/box"
	"github.com/weirnet/weir/test/kube/apiserver"
)

const (
	prometheusAddr = "127.0.0.1:9090"

	// scrapeInterval is the default of the Prometheus Operator, for scrapes and for rules.
	scrapeInterval = 30 * time.Second
)

// prometheusConfig reads its targets from a file, because Debian's build has no discovery for Kubernetes.
const prometheusConfig = `
global: {scrape_interval: %[1]s, evaluation_interval: %[1]s}
rule_files: [%[2]q]
scrape_configs: [{job_name: weir, file_sd_configs: [{files: [targets.yaml], refresh_interval: 1s}]}]
`

// prometheus is Debian's server, with the shipped rules.
type prometheus struct {
	dir    string
	client *http.Client
}

// series is a result of a query. Only a range has Values, each of which is a Unix time and a text.
type series struct {
	Metric map[string]string
	Values [][2]any
}

// startPrometheus starts a server beside the API server, and lets it reach the metrics of each agent at its node's address.
func (s *enforced) startPrometheus(t *testing.T) prometheus {
	for i, b := range s.Boxes {
		serve(t, lab.Netns(s.netns), s.nodes[i].Uplink[0].String()+":9962", func(scraper net.Conn) {
			agent, err := b.Node().Dial(t.Context(), "tcp", metricsAddr)
			if err != nil {
				return
			}
			go func() {
				_, _ = io.Copy(agent, scraper)
				_ = agent.Close()
			}()
			_, _ = io.Copy(scraper, agent)
		})
	}

	dir := t.TempDir()
	config := fmt.Sprintf(prometheusConfig, scrapeInterval, box.Tree(t, "install/monitoring/rules.yaml"))
	require.NoError(t, os.WriteFile(filepath.Join(dir, "prometheus.yaml"), []byte(config), 0o600))

	process := box.Daemon(t, s.netns, filepath.Join(dir, "prometheus.log"), apiserver.Program("prometheus"),
		"--config.file="+filepath.Join(dir, "prometheus.yaml"),
		"--storage.tsdb.path="+filepath.Join(dir, "data"),
		"--web.listen-address="+prometheusAddr)

	transport := &http.Transport{DialContext: s.server.Dial, DisableKeepAlives: true}
	p := prometheus{dir, &http.Client{Transport: transport, Timeout: time.Minute}}
	process.Await(t, func() error {
		_, err := p.tryQuery("up")
		return err
	})
	return p
}

// discover makes the agents targets with the labels of a PodMonitor, and returns when each was scraped. pods begins their pods' names.
func (p prometheus) discover(t *testing.T, nodes []lab.NodeSpec, pods string) {
	var targets string
	for _, node := range nodes {
		targets += fmt.Sprintf("- {targets: ['%s:9962'], labels: {namespace: network, pod: %s-%s}}\n", node.Uplink[0], pods, node.Name)
	}
	require.NoError(t, atomicfile.Write(filepath.Join(p.dir, "targets.yaml"), []byte(targets), 0o600))

	require.EventuallyWithT(t, func(c *assert.CollectT) {
		scraped, err := p.tryQuery(fmt.Sprintf(`weir_build_info{pod=~"%s-.*"}`, pods))
		require.NoError(c, err)
		assert.Len(c, scraped, len(nodes))
	}, 4*scrapeInterval, time.Second)
}

func (p prometheus) tryQuery(query string) ([]series, error) {
	response, err := p.client.Get("http://" + prometheusAddr + "/api/v1/query?query=" + url.QueryEscape(query))
	if err != nil {
		return nil, err
	}
	defer func() { _ = response.Body.Close() }()

	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("query %s: %s", query, response.Status)
	}

	var answer struct{ Data struct{ Result []series } }
	err = json.NewDecoder(response.Body).Decode(&answer)
	return answer.Data.Result, err
}

func (p prometheus) query(t *testing.T, query string) []series {
	t.Helper()
	result, err := p.tryQuery(query)
	require.NoError(t, err)
	return result
}

// timeOf returns the time of a sample.
func (s series) timeOf(sample int) time.Time {
	return time.UnixMilli(int64(s.Values[sample][0].(float64) * 1000))
}

// longestGap returns the longest time between two samples.
func (s series) longestGap() (longest time.Duration) {
	for i := 1; i < len(s.Values); i++ {
		longest = max(longest, s.timeOf(i).Sub(s.timeOf(i-1)))
	}
	return longest
}
