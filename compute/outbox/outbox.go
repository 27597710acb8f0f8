// Package outbox is a transactional outbox for functions (user code) and pipelines (streaming SQL). Their transactions can roll back, so
// they queue HTTP requests, which this package sends after the commit. An output of a pipeline (a sink) can also queue a run of a saved
// query. The response or query result can return to an input of the pipeline (a source) as a reply.
//
// # Guarantees
//
//   - A request is a message in a stream, published by the transaction that asked for it. Nothing is sent for a transaction that was rolled back.
//   - A request is repeated until the receiver answers or maxAttempts is reached. Each repeat has the same idempotency key.
//   - The wait that a receiver asks for with Retry-After is stored, and delays only that request.
//   - A saved query runs exactly once: its transaction acknowledges the message.
//   - The reply to a sink is published once, by the transaction that acknowledges the message.
//   - The owner's current permissions (Grant) decide where a request may go, not those at the time of publishing.
//   - What cannot be sent goes to the dead-letter stream, whose messages are called faults.
package outbox

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/selvedge-db/selvedge/compute"
	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/internal/tracing"
	"github.com/selvedge-db/selvedge/stream"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// maxAttempts limits the retries while the receiver does not answer. They take about an hour and a half.
const maxAttempts = 100

// Grant holds the permissions of the function or pipeline that owns an outbox.
type Grant struct {
	Hosts   []string
	Secrets []string // secrets that may sign requests
	Queries []string // saved queries that a pipeline may run
	// Function is the owner, or nil for a pipeline. Only the requests of a function can refer to secrets and ask for the answer.
	Function *function.Function
}

// Sender empties the outbox of one function or pipeline. Several calls of Run may share it.
type Sender struct {
	Env       compute.Env
	Name      string // the name of the function or pipeline; idempotency keys start with it
	Consumer  consumer.Consumer
	Grant     func(context.Context) (Grant, error) // called for each message
	OnFailure func(*function.Function, error)      // unless nil, called for each request of a function that was not accepted
	OnSuccess func(*function.Function)             // likewise for each that was

	// Only a pipeline has these.
	Inputs []*pipeline.Stream // its sources, some of which may take replies
	// AddSources records the data from which the replies derive, so that reading them needs the same permissions. It runs before
	// each reply, because a user may have recreated the reply stream.
	AddSources func(context.Context) error
}

// Run sends one request at a time, until the context ends or an error occurs that no request has caused.
func (s *Sender) Run(ctx context.Context) error { return s.Consumer.Consume(ctx, s, 1) }

// Handle implements consumer.Handler for batches of one message.
func (s *Sender) Handle(ctx context.Context, messages []stream.LeasedMessage) (err error) {
	m := &messages[0]
	span := s.Env.TraceMessage("process", s.Consumer.Stream, m)
	defer func() { errcode.EndSpan(span, err) }()
	ctx = tracing.NewContext(ctx, span)
	grant, err := s.Grant(ctx)
	if err != nil {
		return errors.Join(consumer.ErrUnavailable, err)
	}
	content, err := value.Parse(m.Payload, value.DefaultLimits)
	if err != nil {
		return errcode.Fail(errcode.BadParameter, "the message is not a request: %v", err)
	}
	var effect func(context.Context, compute.Tx) error
	if _, isQuery := content.Get("worker"); isQuery && grant.Function == nil { // "worker" is the name of a saved query
		effect, err = s.queryEffect(&grant, m, content)
	} else {
		effect, err = s.send(ctx, &grant, m, content)
	}
	if err != nil {
		return err
	}
	// CallField identifies the sink and the row that made the call.
	if _, expectsReply := content.Get(CallField); expectsReply && s.AddSources != nil {
		if err := s.AddSources(ctx); err != nil {
			return errors.Join(consumer.ErrUnavailable, err)
		}
	}
	return consumer.MarkUnavailable(s.Env.DB.Transact(ctx, compute.TxOptions{As: grant.Function, Acks: messages}, effect))
}

// queryEffect returns the work of the transaction that runs a saved query.
func (s *Sender) queryEffect(grant *Grant, m *stream.LeasedMessage, content value.Value) (func(context.Context, compute.Tx) error, error) {
	name, _ := content.Get("worker")
	if !slices.Contains(grant.Queries, name.Str()) {
		return nil, errcode.Fail(errcode.Forbidden, "no sink of the pipeline runs the query %s", errcode.Quote(name.Str()))
	}
	parameters, _ := content.Get("parameters")
	return func(ctx context.Context, tx compute.Tx) error {
		// The query's writes may trigger more work. Pass on the hop count that ends such loops; it already counts this pipeline.
		tx.Storage().CausedBy(consumer.Depth(&m.Message), nil)
		reply := s.replyTo(content, 0)
		result, more, err := tx.RunSinkQuery(ctx, name.Str(), parameters)
		switch {
		case err != nil || len(reply.sources) == 0:
			return err
		case more:
			return errcode.Fail(errcode.ResourceLimit, "the result of %s is too large for a reply, which has at most %d rows: add a LIMIT", errcode.Quote(name.Str()), pipeline.MaxMappedEvents)
		}
		return s.publishReply(ctx, tx, m, &reply, slices.Concat([]byte("["), result, []byte("]")))
	}, nil
}

// send sends a request. It returns the body of the transaction that acknowledges the request and publishes any response that was asked for.
func (s *Sender) send(ctx context.Context, grant *Grant, m *stream.LeasedMessage, content value.Value) (func(context.Context, compute.Tx) error, error) {
	r, redactor, err := s.decodeRequest(ctx, grant, content.Without(CallField))
	if err != nil {
		return nil, err
	}
	if f := s.Env.Fabric; grant.Function != nil && f.Scope.Region == "" && f.Schema().HasPlaced() {
		// The record lets erasures reach the log after a drop of the stream. Until then they also find the request itself.
		if err := (Requester{s.Name, r.Reply}).record(ctx, f); err != nil {
			s.Env.Log.Warn("cannot record that a function sends requests; its next request tries again", "function", s.Name, "error", err)
		}
	}
	if coll, ok := s.Env.Fabric.FindStream(s.Consumer.Stream); !ok || !coll.Local {
		// After a failover the next owner would send the request too, or it would have been sent for a commit that is undone.
		if err := s.Env.Fabric.Promises().AwaitDeputy(ctx, nil, false); err != nil {
			return nil, errors.Join(consumer.ErrUnavailable, err)
		}
	}
	id, attempt := RequestID(&m.Message), attemptOf(m)
	key, hasOwnKey := r.Header(requests.KeyHeader)
	if !hasOwnKey {
		key = path.Join(s.Name, s.Env.Fabric.Scope.Region, id) // the clocks of two scopes can give the same id
	}
	if err := s.sign(ctx, grant, &r, key); err != nil {
		return nil, err
	}
	at, start := s.Env.Clock.WallMs(), s.Env.Clock.Monotonic()
	span := startRequestSpan(ctx, &r)
	answer, err := s.Env.HTTP.Send(ctx, &r, key)
	r.URL, answer.Location = redactor.MaskText(r.URL), redactor.MaskText(answer.Location) // logs, faults and answers show them
	delivery := requests.Delivery{At: at, Took: s.Env.Clock.Monotonic() - start, ID: id, Attempt: attempt, Method: r.Method, Server: requests.SchemeAndHost(r.URL), Status: answer.Status}
	if err != nil {
		delivery.Error = redactor.MaskText(err.Error())
	}
	endRequestSpan(span, &delivery)
	s.Env.Deliveries.Add(s.Consumer.Subscription, delivery)
	// If a source of the pipeline takes replies with this status, publish the response to it, even if the status would otherwise cause a retry.
	if reply := s.replyTo(content, answer.Status); len(reply.sources) > 0 && (err == nil || answer.Temporary()) {
		return func(ctx context.Context, tx compute.Tx) error { return s.publishReply(ctx, tx, m, &reply, answer.Body) }, nil
	}
	if grant.Function == nil {
		err = sinkError(&r, &answer, err)
	} else if err = s.functionError(redactor, &r, &answer, err); err != nil && s.OnFailure != nil {
		s.OnFailure(grant.Function, err)
	} else if err == nil && s.OnSuccess != nil {
		s.OnSuccess(grant.Function)
	}
	if errors.Is(err, requests.ErrRetryable) && answer.RetryAfter > 0 {
		err = &retryAfterError{error: err, delay: answer.RetryAfter}
	}
	return func(ctx context.Context, tx compute.Tx) error {
		if grant.Function == nil || r.Reply == "" {
			return nil
		}
		return tx.Publish(ctx, r.Reply, []consumer.Message{{Key: id, Value: answerValue(&r, &answer), Depth: consumer.Depth(&m.Message)}})
	}, err
}

// sign adds a signature to a request that asks for one. Each attempt is signed, because receivers refuse old timestamps.
func (s *Sender) sign(ctx context.Context, grant *Grant, r *requests.Request, key string) error {
	if r.Sign == "" {
		return nil
	}
	if !slices.Contains(grant.Secrets, r.Sign) {
		return errcode.Fail(errcode.Forbidden, "%s may not sign with the secret %s: deploy it with that secret, and retry its faults", s.Name, errcode.Quote(r.Sign))
	}
	secret, err := function.ReadSecret(ctx, s.Env.Fabric, r.Sign)
	if err != nil {
		return function.SecretError(err, r.Sign)
	}
	r.AddSignature(secret, key, s.Env.Clock.WallMs())
	return nil
}

// decodeRequest decodes a request, fills in its secrets, and checks its host. The redactor hides those secrets.
func (s *Sender) decodeRequest(ctx context.Context, grant *Grant, content value.Value) (r requests.Request, redactor *function.Redactor, err error) {
	if fn := grant.Function; fn != nil {
		secrets := fn.SecretSnapshot(s.Env.Fabric)
		if redactor, err = secrets.Redactor(ctx); err != nil {
			return r, nil, err
		}
		if content, err = secrets.ResolveSecrets(ctx, content); err != nil {
			return r, nil, err
		}
	}
	switch r, err = requests.FromValue(content); {
	case err != nil:
		return r, nil, errcode.Fail(errcode.BadParameter, "the message is not a request: %s", redactor.MaskText(err.Error()))
	case r.Granted(grant.Hosts):
		return r, redactor, nil
	case grant.Function == nil:
		return r, nil, errcode.Fail(errcode.Forbidden, "no sink of the pipeline sends requests to this host")
	}
	return r, nil, errcode.Fail(errcode.Forbidden, "the function may not send requests to %s any more", errcode.Quote(redactor.MaskText(r.Host())))
}

// functionError returns the error for the outcome of a function's request. If the function asked for the response, every status
// that is not retried counts as success.
func (s *Sender) functionError(redactor *function.Redactor, r *requests.Request, answer *requests.Answer, err error) error {
	switch {
	case err != nil:
		return errcode.Fail(errcode.FunctionFailed, "%s: %s %s: %s", s.Name, r.Method, r.URL, redactor.MaskText(err.Error())).WithCause(err)
	case r.Reply == "" && !answer.Accepted():
		return errcode.Fail(errcode.FunctionFailed, "%s: %s %s was answered with %d, which is not tried again%s",
			s.Name, r.Method, r.URL, answer.Status, answer.RedirectHint()).WithCause(requests.ErrPermanent)
	}
	return nil
}

// sinkError returns the error for the outcome of a pipeline's request.
func sinkError(r *requests.Request, answer *requests.Answer, err error) error {
	if err != nil {
		return fmt.Errorf("%s %s: %w", r.Method, r.URL, err)
	}
	if answer.Accepted() {
		return nil
	}
	text := fmt.Sprintf("the request of the sink was answered with %d, which is not tried again%s", answer.Status, answer.RedirectHint())
	if len(answer.Body) > 0 {
		text += fmt.Sprintf("; the body of the answer is %.200q", answer.Body)
	}
	return errors.New(text)
}

// answerValue builds the message that delivers an HTTP response to the function's reply stream.
func answerValue(r *requests.Request, a *requests.Answer) value.Value {
	out := []value.Member{{Name: "url", Value: value.String(r.URL)}, {Name: "status", Value: value.Int(int64(a.Status))}}
	if a.Location != "" {
		out = append(out, value.Member{Name: "location", Value: value.String(a.Location)})
	}
	if len(a.Body) > 0 {
		out = append(out, consumer.Content(a.Body, true))
	}
	return value.Object(out...)
}

// Failed implements consumer.Handler.
func (s *Sender) Failed(ctx context.Context, m stream.LeasedMessage, cause error) error {
	grant, err := s.Grant(ctx)
	if err != nil {
		return errors.Join(consumer.ErrUnavailable, err)
	}
	fn, attempt := grant.Function, attemptOf(&m)
	if errors.Is(cause, requests.ErrRetryable) && attempt < maxAttempts || fn != nil && attempt < fn.Attempts && !errors.Is(cause, requests.ErrPermanent) {
		return s.retry(ctx, &m, cause)
	}
	// Honouring Retry-After can republish the request as a new message. The dead letter counts the attempts of those earlier copies too.
	m.Failed = uint16(attempt - 1)
	if fn != nil {
		s.Env.Log.Warn("a request of a function cannot be sent", "function", s.Name, "message", stream.MessageID(&m.Message), "error", s.Env.Loggable(cause))
		return s.Consumer.DeadLetter(ctx, &m, errcode.From(cause).Message, fn.FaultFields()...)
	}
	reason := cause.Error()
	if e := (*errcode.Error)(nil); errors.As(cause, &e) {
		reason = e.Message
	}
	return s.Consumer.DeadLetter(ctx, &m, reason, value.Member{Name: "pipeline", Value: value.String(s.Name)})
}
