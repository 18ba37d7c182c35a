package upkeep

import (
	"errors"
	"io"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/fsnotify/fsnotify"

	"github.com/weirnet/weir/pkg/datapath/route"
	"github.com/weirnet/weir/pkg/util/wait"
)

const (
	maxLinks    = 256 // in one round; with more, all links are checked
	maxSuspects = 4
	settle      = 50 * time.Millisecond // for a command that changes several files, or for a build
)

// Scope is the set of links that a step must check.
type Scope struct {
	All   bool
	Links []int // indexes
}

// Has reports whether a link is in the set.
func (s Scope) Has(index int) bool { return s.All || slices.Contains(s.Links, index) }

// round is the sum of the alarms that wait.
type round struct {
	damage   Damage
	scope    Scope
	suspects []string
}

// alarm adds an alarm to the next round. It does not wait.
func (k *Keeper) alarm(a Alarm) {
	k.notes.Lock()
	defer k.notes.Unlock()
	r := &k.next
	r.damage |= a.Damage
	if a.Damage&(DamageHooks|DamageLink) != 0 && !r.scope.Has(a.Link) {
		r.scope = Scope{All: a.Link == 0 || len(r.scope.Links) == maxLinks, Links: append(r.scope.Links, a.Link)}
	}
	if a.Who != "" && len(r.suspects) < maxSuspects && !slices.Contains(r.suspects, a.Who) {
		r.suspects = append(r.suspects, a.Who)
	}
	wait.Signal(k.alarmed)
}

func (k *Keeper) takeRound() (r round) {
	k.notes.Lock()
	defer k.notes.Unlock()
	r, k.next = k.next, round{}
	return r
}

// listen passes the events of netlink and inotify to alarm, until stop is called.
func (k *Keeper) listen() (stop func()) {
	var readers sync.WaitGroup
	var open []io.Closer
	deaf := func(err error) {
		if !errors.Is(err, os.ErrClosed) {
			k.log.Info("Some changes by other programs are found only by the regular checks", "error", err)
		}
	}
	follow := func(l *Listener, err error) {
		if err != nil {
			deaf(err)
			return
		}
		open = append(open, l)
		readers.Go(func() { deaf(k.followKernel(l)) })
	}
	follow(ListenNetwork(route.Protocol))
	follow(ListenFilter())
	if w, err := fsnotify.NewWatcher(); err != nil {
		deaf(err)
	} else {
		open = append(open, w)
		k.files.Store(w)
		readers.Go(func() { k.followFiles(w) })
	}
	return func() {
		for _, c := range open {
			c.Close()
		}
		readers.Wait()
	}
}

func (k *Keeper) followKernel(l *Listener) error {
	for {
		alarms, err := l.Next()
		if err != nil {
			return err
		}
		for _, a := range alarms {
			k.alarm(a)
		}
	}
}

func (k *Keeper) followFiles(w *fsnotify.Watcher) {
	var settled <-chan time.Time
	for open := true; open; {
		select {
		case _, open = <-w.Events:
		case _, open = <-w.Errors: // an overflow
		case <-settled:
			k.alarm(Alarm{Damage: DamageFiles})
			continue
		}
		settled = time.After(settle)
	}
}

// watch renews the watches of a step, whose directories may be new.
func (k *Keeper) watch(s *Step) {
	if w := k.files.Load(); w != nil && s.Dirs != nil {
		for _, dir := range s.Dirs() {
			_ = w.Add(dir) // the regular check does not need it
		}
	}
}
