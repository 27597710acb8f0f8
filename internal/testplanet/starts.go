package testplanet

import (
	"context"
	"testing"

	"github.com/selvedge-db/selvedge/node"
)

// NewConnected is New, and waits until the locations hear each other.
func NewConnected(t *testing.T, machines ...string) *Planet {
	t.Helper()
	p := New(t, machines...)
	p.AwaitContact()
	return p
}

// TryStart starts the machines that are stopped.
func (p *Planet) TryStart(prefix string) error { return p.start(p.Ctx(), prefix) }

func (p *Planet) start(ctx context.Context, prefix string) error {
	return p.Each(prefix, func(m *Machine) (err error) {
		switch p.disks.Store(m.Config.Data, m.Disk); {
		case m.Running != nil || m.Single != nil:
		case m.Config.Machine.Name == "":
			m.Single, err = node.Start(ctx, m.Config)
		default:
			m.Running, err = node.StartMachine(ctx, m.Config)
		}
		return err
	})
}

// Start is TryStart, and fails the test on an error.
func (p *Planet) Start(prefix string) {
	p.Helper()
	p.Must(p.TryStart(prefix))
}

// StartInBackground is TryStart for machines that cannot serve yet. wait returns its result, and giveUp cancels it first. Until one of
// them has returned, the test must reach those machines only through the network.
func (p *Planet) StartInBackground(prefix string) (wait, giveUp func() error) {
	ctx, cancel := context.WithCancel(p.Ctx())
	var err error
	done := make(chan struct{})
	go func() {
		defer close(done)
		err = p.start(ctx, prefix)
	}()
	wait = func() error {
		<-done
		return err
	}
	giveUp = func() error {
		cancel()
		return wait()
	}
	p.Cleanup(func() { _ = giveUp() }) // a machine that has started must be known when the planet stops
	return wait, giveUp
}

// TryStop stops machines in order.
func (p *Planet) TryStop(prefix string) error { return p.Each(prefix, (*Machine).stop) }

// Stop is TryStop, and fails the test on an error.
func (p *Planet) Stop(prefix string) {
	p.Helper()
	p.Must(p.TryStop(prefix))
}

func (m *Machine) stop() error {
	running, single := m.Running, m.Single
	switch m.Running, m.Single = nil, nil; {
	case running != nil:
		return running.Close(context.Background())
	case single != nil:
		return single.Close(context.Background())
	}
	return nil
}

// Restart stops machines, and starts them on their data.
func (p *Planet) Restart(prefix string) {
	p.Helper()
	p.Stop(prefix)
	p.Start(prefix)
}

// JoinThrough makes the next starts of machines join through others, instead of through the first machine or of creating the planet.
func (p *Planet) JoinThrough(prefix string, others ...string) {
	for _, m := range p.Find(prefix) {
		m.Config.Mesh.Create, m.Config.Mesh.Join, m.Config.RootKey = false, nil, ""
		for _, other := range others {
			m.Config.Mesh.Join = append(m.Config.Mesh.Join, p.Machine(other).Config.Mesh.Listen)
		}
	}
}

// SetLevel makes machines stand for the release with a feature level, from their next start on.
func (p *Planet) SetLevel(prefix string, level uint32) {
	for _, m := range p.Find(prefix) {
		p.Fixture.SetFeatureLevel(&m.Config, level)
	}
}
