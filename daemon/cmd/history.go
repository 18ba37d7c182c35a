package cmd

import (
	"errors"
	"fmt"
	"net/url"

	"github.com/spf13/pflag"

	"github.com/weirnet/weir/pkg/history"
)

// historySettings are those of the record of distinct connections.
type historySettings struct {
	days   int
	otlp   string
	events bool
	copy   bool
}

func (h *historySettings) flags(set *pflag.FlagSet) {
	set.IntVar(&h.days, "history-days", history.DefaultDays,
		"days for which distinct connections are kept in data-dir, at most 64; 0: none are recorded")
	set.StringVar(&h.otlp, "history-otlp-url", "",
		"URL to which the rows of the history are sent as OTLP logs, such as http://192.0.2.1:4318/v1/logs; empty: none")
	set.BoolVar(&h.copy, "history-copy", false,
		"keep a copy of the history in the API server, which outlives the node; it needs weir-operator with --history-days, and the chart turns both on")
	set.BoolVar(&h.events, "denial-events", true, "write a Kubernetes Event on a pod whose calls are denied for lack of a rule")
}

func (h *historySettings) validate() error {
	if h.days < 0 || h.days > history.MaxDays {
		return fmt.Errorf("history-days: %d is out of range; give 1 to %d, or 0 for no history", h.days, history.MaxDays)
	}

	switch u, err := url.Parse(h.otlp); {
	case h.otlp == "":
	case err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || len(u.Path) < 2:
		return errors.New("history-otlp-url is no URL with a path; give one such as http://192.0.2.1:4318/v1/logs")
	case u.User != nil || u.RawQuery != "":
		return errors.New("history-otlp-url takes no password or query, since settings are not secret; let a collector authenticate")
	case h.days == 0:
		return errors.New("history-otlp-url has nothing to send while history-days is 0; remove one of them")
	}
	return nil
}
