package dispatch

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/mqttstore"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/dispatch/command"
)

// Messages are what a connection has sent since its last commit. The functions may be nil, and take positions in List.
type Messages struct {
	List      []api.Publication // only MQTT may mix streams
	Operation *operation.Spec   // for rights and the audit log

	// Prepare may change or refuse a message. It audits its own refusals.
	Prepare func(*api.Publication) error
	// Ends reports whether a refusal ends the connection. It may be called concurrently.
	Ends func(position int, refusal error) bool
	// Records returns the state of a persistent MQTT session in which these messages are published. They are committed together.
	Records func(positions []int) []mqttstore.Record
}

// Outcome is the fate of one message. MQTT messages get no ID.
type Outcome struct {
	ID  string
	Err error
}

// ErrSkipped is the outcome of a message that was not tried, because an earlier one ends the connection.
var ErrSkipped = errors.New("an earlier message was refused")

// IsRefusal reports whether an error is the client's fault, and nothing was written.
func IsRefusal(err error) bool {
	return err != nil && api.AsError(err).Status < firstServerError && !api.AsError(err).MayHaveWritten()
}

// Produce publishes the messages of a connection within a request of api.Request.DoWrite, which alone counts towards limits. Each message
// succeeds or fails by itself, and none overtakes one of its stream and key that has failed for another reason than a refusal.
func Produce(ctx context.Context, b *Backend, r *api.Request, messages Messages) []Outcome {
	p := &production{Messages: messages, backend: b, request: r, outcomes: make([]Outcome, len(messages.List))}
	local, placed := p.group()
	end, err := p.publish(local, func(positions []int) ([]string, error) { return p.commitHere(ctx, positions) })
	if len(placed) == 0 {
		return p.outcomes
	}
	r.Call.Work().Wait(ctx, func() {
		var running sync.WaitGroup
		slots := make(chan struct{}, maxConcurrentParts)
		for to, positions := range placed {
			if errors.Is(err, ErrSkipped) {
				before, _ := slices.BinarySearch(positions, end)
				p.fail(positions[before:], ErrSkipped)
				positions = positions[:before]
			}
			slots <- struct{}{}
			running.Go(func() {
				defer func() { <-slots }()
				p.publishInRegion(ctx, to, positions)
			})
		}
		running.Wait()
	})
	return p.outcomes
}

// production is one call of Produce.
type production struct {
	Messages
	backend   *Backend
	request   *api.Request
	outcomes  []Outcome
	committed []int // the positions that the connection's own fabric has stored
}

// regionalStream is the share of one region in a placed stream.
type regionalStream struct {
	stream *api.PlacedRows
	region string
}

// group sorts the messages by the place that stores them, or sets their refusal.
func (p *production) group() (local []int, placed map[regionalStream][]int) {
	local, placed = make([]int, 0, len(p.List)), map[regionalStream][]int{}
	streams, ended := map[string]*api.PlacedRows{}, false
	for i := range p.List {
		if ended {
			p.outcomes[i].Err = ErrSkipped
			continue
		}
		switch to, err := p.locate(&p.List[i], streams); {
		case err != nil && !IsRefusal(err):
			for j := i; j < len(p.List); j++ {
				p.outcomes[j].Err = err
			}
			return local, placed
		case err != nil:
			p.outcomes[i].Err, ended = err, p.ends(i, err)
		case to.stream == nil:
			local = append(local, i)
		default:
			placed[to] = append(placed[to], i)
		}
	}
	return local, placed
}

// locate returns the region of a message, if it has one. It then checks the caller's rights, because the region may not know yet that
// they were reduced, and an older one does not check them.
func (p *production) locate(m *api.Publication, streams map[string]*api.PlacedRows) (to regionalStream, err error) {
	if p.Prepare != nil {
		if err := p.Prepare(m); err != nil {
			return to, err
		}
	}
	stream, known := streams[m.Stream]
	if !known {
		stream = p.backend.Service.Scopes.Placed(p.request.Call, m.Stream)
		streams[m.Stream] = stream
	}
	if stream == nil {
		return to, nil
	}
	if p.Records != nil && m.Tag.QoS == 2 { // no transaction spans a fabric and its region
		return to, api.Fail(api.WrongScope, "QoS 2 stores a message together with its persistent session: begin the user name with FABRIC.REGION and a colon")
	}
	to.stream = stream
	err = p.request.DoNested(p.Operation, m.Stream, func() (err error) {
		to.region, err = stream.AuthorizeMessage(m)
		return err
	})
	return to, err
}

func (p *production) ends(position int, refusal error) bool {
	return p.Ends != nil && p.Ends(position, refusal)
}

// publish commits messages of one place, and sets their outcomes. A refusal fails the whole transaction, which is then bisected. If later
// messages must not be published, it returns their outcome, and the position where it has stopped.
func (p *production) publish(positions []int, commit func([]int) ([]string, error)) (end int, _ error) {
	if len(positions) == 0 {
		return 0, nil
	}
	ids, err := commit(positions)
	switch {
	case err == nil:
		for i := range min(len(ids), len(positions)) {
			p.outcomes[positions[i]].ID = ids[i]
		}
	case !IsRefusal(err):
		p.fail(positions, err)
		return positions[0], err
	case len(positions) > 1:
		first, second := positions[:len(positions)/2], positions[len(positions)/2:]
		if end, err := p.publish(first, commit); err != nil {
			p.fail(second, err)
			return end, err
		}
		return p.publish(second, commit)
	default:
		p.fail(positions, err)
		if p.ends(positions[0], err) {
			return positions[0], ErrSkipped
		}
	}
	return 0, nil
}

// publishInRegion is publish for a region. Once that has refused the stream as a whole, the bisection costs no more round trips.
func (p *production) publishInRegion(ctx context.Context, to regionalStream, positions []int) {
	var refusal error
	_, _ = p.publish(positions, func(positions []int) ([]string, error) { // the outcomes have the error
		if refusal != nil {
			return nil, refusal
		}
		ids, err := p.commitInRegion(ctx, to, positions)
		if err != nil && refusesStream(err, len(positions)) {
			refusal = err
		}
		return ids, err
	})
}

// refusesStream reports whether other messages would get the same error. OutsideRegion also answers a batch too large to forward.
func refusesStream(err error, messages int) bool {
	code := api.AsError(err).Code
	return code == api.CollectionNotFound || code == api.RegionNotFound || code == api.OutsideRegion && messages == 1
}

func (p *production) fail(positions []int, err error) {
	for _, i := range positions {
		p.outcomes[i].Err = err
	}
}

// commitHere publishes messages in the connection's own fabric. Only the refusal of a single message is audited.
func (p *production) commitHere(ctx context.Context, positions []int) (ids []string, err error) {
	commit := func() (err error) {
		if p.request.Envelope.MQTT {
			return p.commitTopics(ctx, positions)
		}
		ids, err = p.commandOf(positions).Run(ctx, p.backend.Service, p.request.Call)
		return err
	}
	if len(positions) == 1 {
		err = p.request.DoNested(p.Operation, p.List[positions[0]].Stream, commit)
	} else {
		err = commit()
	}
	return ids, err
}

func (p *production) commitTopics(ctx context.Context, positions []int) error {
	list := make([]api.Publication, len(positions))
	for i, position := range positions {
		list[i] = p.List[position]
	}
	all := append(p.committed, positions...)
	var records []mqttstore.Record
	if p.Records != nil {
		records = p.Records(all)
	}
	err := api.StreamsOf(p.backend.Service).PublishAll(ctx, p.request.Call, list, records...)
	if err == nil {
		p.committed = all
	}
	return err
}

// commandOf takes messages of one stream.
func (p *production) commandOf(positions []int) command.Publish {
	cmd := command.Publish{Stream: p.List[positions[0]].Stream, Messages: make([]command.Message, len(positions))}
	for i, position := range positions {
		cmd.Messages[i] = p.List[position].StreamMessage
	}
	return cmd
}

// commitInRegion runs a command of the connection's caller in a region. It does not use Route, because the last messages and the wills of
// connections are published after Backend.Drain.
func (p *production) commitInRegion(ctx context.Context, at regionalStream, positions []int) (ids []string, err error) {
	b, cmd := p.backend, p.commandOf(positions)
	defer b.Dispatcher.recoverPanic(cmd.Name(), &err)
	to, member, err := b.Service.Scopes.Locate(p.request, at.region, "")
	if err != nil {
		return nil, err
	}
	to.Member.Publishes = true
	s, address := b.Dispatcher.newSession(), cmd.Address()
	s.Envelope, s.Client = *p.request.Envelope, p.request.Peer
	s.Region, s.Deadline = at.region, ""
	s.passage = passage{part: true, admitted: true, viaOwner: true}
	s.begin(&address)
	if member {
		err = b.Service.Try(api.ViaOwner(ctx), s.newAttempt(&address), func(ctx context.Context, r *api.Request) (err error) {
			ids, err = cmd.Run(ctx, b.Service, r.Call)
			return err
		})
		if api.ElsewhereOf(err) == nil {
			return ids, err
		}
	}
	ids, err = send(ctx, s, Destination{Location: to, service: b.Service}, cmd)
	if err != nil && api.AsError(err).Code == api.Unauthorized { // one of the two locations is behind, and a client drops a refused message
		return nil, api.Fail(api.RegionUnreachable, "region %s does not accept the credential, which may have just been created or revoked", at.region)
	}
	return ids, err
}
