package mesh

import (
	"errors"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/internal/env"
)

// newInProcessMesh connects transports through the in-memory pipes of an Exchange. Their peer addresses cannot be dialled, so no stream can use TCP.
func newInProcessMesh(t *testing.T, links *Links, names ...string) *planet {
	exchange := NewExchange(env.Real().Clock)
	t.Cleanup(exchange.Close)
	p := &planet{t: t, links: links, nodes: map[string]*Transport{}, record: map[string]*recorder{}}
	for _, name := range names {
		p.record[name] = newRecorder(t)
		p.nodes[name] = newTransport(t, Config{Name: name, Handler: p.record[name], Links: links, Exchange: exchange})
		listen(t, p.nodes[name])
		p.peers = append(p.peers, Peer{name, "127.0.0.1:0"})
	}
	for _, tr := range p.nodes {
		if err := tr.SetPeers(p.peers); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func TestPipesKeepOrderAndDelay(t *testing.T) {
	t.Parallel()
	const frames, delay = 500, 20 * time.Millisecond
	links := NewLinks()
	_ = links.Set("a", "b", LinkSettings{OneWay: delay, Jitter: delay, LossPercent: 5})
	p := newInProcessMesh(t, links, "a", "b")
	p.awaitUp("a", "b")
	a := p.record["a"]
	p.send("b", "a", numbered(Entries, 0, 8)) // a sends its first ping before it receives anything
	a.await("a first frame", func() bool { return len(a.frames["b"]) == 1 })
	for n := range frames {
		p.send("a", "b", numbered(Entries, n, 100))
	}
	b := p.record["b"]
	b.await("all frames", func() bool { return len(b.frames["a"]) == frames })
	checkNumbered(t, b.framesFrom("a"), Entries, frames)
	if link := links.Link("a", "b"); link.Frames != frames || link.Bytes != frames*100 {
		t.Errorf("counted %+v", link)
	}
	p.send("b", "a", numbered(Entries, 1, 8)) // behind the first pong
	a.await("the frame back", func() bool { return len(a.frames["b"]) == 2 })
	if got := links.Link("a", "b").RoundTrip; got < delay {
		t.Errorf("a ping took %v over a link with a delay of %v", got, delay)
	}
}

// Frames that are in flight when a link is cut are never delivered.
func TestCutLinkDropsFramesInPipe(t *testing.T) {
	t.Parallel()
	links := NewLinks()
	p := newInProcessMesh(t, links, "a", "b")
	for i := range 50 {
		p.awaitUp("a", "b")
		_ = links.Set("a", "b", LinkSettings{OneWay: time.Minute})
		p.send("a", "b", numbered(Entries, 99, 10))
		_ = links.Cut("a", "b", i%2 == 0)
		p.awaitDown("a", "b")
		if err := p.nodes["b"].Send("a", Frame{}); !errors.Is(err, ErrNotConnected) {
			t.Fatalf("over a cut link: %v", err)
		}
		_ = links.Set("a", "b", LinkSettings{})
		links.HealAll()
	}
	p.awaitUp("a", "b")
	p.send("a", "b", numbered(Entries, 0, 10))
	b := p.record["b"]
	b.await("a frame after it all", func() bool { return len(b.frames["a"]) > 0 })
	checkNumbered(t, b.framesFrom("a"), Entries, 1)
}

func TestPipesAreBoundedAndEndWithATransport(t *testing.T) {
	t.Parallel()
	links := NewLinks()
	p := newInProcessMesh(t, links, "a", "b")
	p.awaitUp("a", "b")
	_ = links.Set("a", "b", LinkSettings{OneWay: time.Minute})
	big := numbered(Entries, 0, maxInFlight/2)
	p.send("a", "b", big)
	if err := p.nodes["a"].Send("b", big); !errors.Is(err, ErrOverflow) {
		t.Errorf("beyond the limit: %v", err)
	}
	if err := p.nodes["a"].SendBehind("b", Frame{}, 1000); !errors.Is(err, ErrOverflow) {
		t.Errorf("with more bytes queued than SendBehind allows: %v", err)
	}
	closeTransport(t, p.nodes["b"])
	p.awaitDown("a", "b")
}
