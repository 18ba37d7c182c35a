package ui

import (
	"encoding/json"
	"net/http"

	"github.com/weirnet/weir/api/flow/v1"
)

// directory is a source of verdicts without flows.
type directory interface {
	// Table returns a value whose JSON is the Folder of page/cells.js.
	Table() (any, error)
	// Stamp changes when Table may give another answer.
	Stamp() string
	Explain(cell string) (*flowv1.ExplainResponse, Remedy, error)
}

// table answers with the table of the folder, or with null if the page shows flows.
// The page asks this when it loads or the stamp has changed, so it is the time to read files again.
func (p *Page) table(w http.ResponseWriter, _ *http.Request) {
	p.unapplied.current.Store(false)

	var table any
	if p.Folder != nil {
		var err error
		if table, err = p.Folder.Table(); err != nil {
			reply(w, "", nil, err)
			return
		}
	}

	text, err := json.Marshal(table)
	reply(w, "application/json", text, err)
}

func (p *Page) stamp(w http.ResponseWriter, _ *http.Request) {
	reply(w, "text/plain; charset=utf-8", []byte(p.Folder.Stamp()), nil)
}

func (p *Page) explainCell(name string) ([]byte, error) {
	x, offered, err := p.Folder.Explain(name)
	if err != nil {
		return nil, err
	}
	return withFields(x, map[string]any{"seen": "", "remedy": offered})
}
