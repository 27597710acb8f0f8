package api

import (
	"context"
	"encoding/base64"
	"errors"
	"strings"
	"unicode/utf8"

	"github.com/selvedge-db/selvedge/compute/function"
	"github.com/selvedge-db/selvedge/compute/quickjs"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/value"
)

// The HTTP requests of a function are messages of a stream. Its transaction publishes them, so none is sent for what did not happen; then a
// messenger sends each until it is answered, with the id of the message as the key by which the receiver recognizes a request that comes twice.

const (
	requestsEnd   = "-requests" // behind the names of functions, for those streams
	requestsMost  = 100         // of one transaction
	sendersAtOnce = 4           // for each function at a location
	sendAttempts  = 100         // while the receiver does not answer: about an hour and a half
)

// errRequestRefused is the cause of the error of a request that its receiver has refused for good. It is a fault without further attempts.
var errRequestRefused = errors.New("the receiver refuses the request")

func (f Functions) newMessenger(in *FunctionFabric, fn *Deployment) *trigger {
	t := f.triggerOn(in, fn, fn.Name+requestsEnd, fn.Created)
	t.sends = true
	return t
}

// checkHosts refuses hosts that cannot be granted.
func checkHosts(c *Call, d *DeployRequest) error {
	if len(d.Hosts) == 0 {
		return nil
	}
	if len(d.Hosts) > requestsMost {
		return Fail(BadParameter, "hosts has %d names, at most %d are possible", len(d.Hosts), requestsMost)
	}
	for _, host := range d.Hosts {
		if err := requests.CheckHost(host); err != nil {
			return Fail(BadParameter, "hosts: %v", err)
		}
	}
	name := d.Name + requestsEnd
	if in, ok := c.Fabric.Collection(name); ok && (in.Stream == nil || in.Local) {
		return Fail(BadParameter, "the requests of the function go to the stream %s, and another collection has this name: choose another name for the function", quote(name))
	}
	return nil
}

// mayRequest refuses callers who publish to the requests of a function with secrets, unless they administer the fabric: what is there can refer to the
// secrets, and is sent with them. The requests of pipelines and the timers of functions have rules of their own.
func mayRequest(c *Call, stream string) error {
	if name, is := strings.CutSuffix(stream, pipelineRequests); is {
		return mayCallSinks(c, name)
	}
	if name, is := strings.CutSuffix(stream, timersEnd); is {
		return mayFireTimers(c, name)
	}
	name, is := strings.CutSuffix(stream, requestsEnd)
	if !is || administers(c) == nil {
		return nil
	}
	fn, err := function.Find(context.Background(), c.Fabric, name)
	if err == nil && len(fn.Secrets) > 0 {
		return Fail(Forbidden, "the function %s sends its requests with secrets: to publish one takes the right to admin the fabric %s", quote(name), quote(c.FabricName))
	}
	return nil // without the function nothing is sent
}

// request publishes a request, to be sent when the transaction is committed.
func (h *functionHost) request(address string, options value.Value) error {
	r, err := h.readRequest(address, options)
	if err != nil || h.trial != nil {
		return err
	}
	hides, err := h.veil()
	if err != nil {
		return err
	}
	batch, err := h.service.limits.Streams.encode([]StreamMessage{{Payload: value.AppendJSON(nil, hides.request(r.Value())), Properties: atDepth(value.Null(), h.depth), JSON: true}})
	if err != nil {
		return err
	}
	return h.call.joined.publish(h.function.Name+requestsEnd, batch)
}

// readRequest reads a request, and refuses one that the function may not send.
func (h *functionHost) readRequest(address string, options value.Value) (requests.Request, error) {
	r, err := requests.Read(address, options)
	if err != nil {
		return r, Fail(BadParameter, "db.request: %v", err)
	}
	if !r.Granted(h.function.Hosts) {
		return r, Fail(Forbidden, "the function may send no requests to %s: deploy it with that in `hosts` (--host on the command line)", quote(r.Host()))
	}
	if h.requests++; h.requests > requestsMost {
		return r, Fail(ResourceLimit, "a transaction sends at most %d requests", requestsMost)
	}
	if r.Reply != "" {
		return r, orNil(StreamsOf(h.service).MayPublish(h.call, r.Reply))
	}
	return r, nil
}

// send sends the request of a message, publishes the answer if the function wants it, and acknowledges the message.
func (t *trigger) send(ctx context.Context, fn *Deployment, m *StreamMessage) error {
	hides, err := veilOf(ctx, t.fabric, fn)
	if err != nil {
		return err
	}
	content, err := value.Parse(m.Payload, value.DefaultLimits)
	if err != nil {
		return Fail(BadParameter, "the message is no request: %v", err)
	}
	if content, err = reveal(ctx, t.fabric, fn, content); err != nil {
		return err
	}
	r, err := requests.Stored(content)
	if err != nil {
		return Fail(BadParameter, "the message is no request: %s", hides.text(err.Error()))
	}
	if !r.Granted(fn.Hosts) {
		return Fail(Forbidden, "the function may send no requests to %s any more", quote(hides.text(r.Host())))
	}
	answer, err := t.service.functions.sender.Send(ctx, &r, fn.Name+"/"+m.ID)
	r.URL, answer.Location = hides.text(r.URL), hides.text(answer.Location) // for others to read
	if err != nil {
		e := Fail(FunctionFailed, "%s: %s", fn.Name, hides.text(err.Error()))
		e.cause = err
		t.unsent(fn, e)
		return e
	}
	if r.Reply == "" && !answer.Accepted() {
		e := Fail(FunctionFailed, "%s: %s %s was answered with %d, which is not tried again%s", fn.Name, r.Method, r.URL, answer.Status, answer.Redirect())
		e.cause = errRequestRefused
		t.unsent(fn, e)
		return e
	}
	return unavailable(t.commit(ctx, []StreamMessage{*m}, func(ctx context.Context, c *Call, done handled) error {
		_, err := t.functions.transact(ctx, c, fn, done, func(*functionHost) error {
			if r.Reply == "" {
				return nil
			}
			_, err := StreamsOf(t.service).Publish(ctx, c, r.Reply, []StreamMessage{{Key: m.ID, Payload: value.AppendJSON(nil, answerValue(&r, &answer)),
				Properties: atDepth(value.Null(), depthAt(m)), JSON: true}})
			return err
		})
		return err
	}))
}

// answerValue is the answer as a message: with value if it is JSON, else with text, or payload in base64.
func answerValue(r *requests.Request, a *requests.Answer) value.Value {
	out := value.Object(value.Member{Name: "url", Value: value.String(r.URL)}, value.Member{Name: "status", Value: value.Int(int64(a.Status))})
	if a.Location != "" {
		out = out.With("location", value.String(a.Location))
	}
	content, err := value.Parse(a.Body, value.DefaultLimits)
	switch {
	case len(a.Body) == 0:
		return out
	case err == nil:
		return out.With("value", content)
	case utf8.Valid(a.Body):
		return out.With("text", value.String(string(a.Body)))
	}
	return out.With("payload", value.String(base64.StdEncoding.EncodeToString(a.Body)))
}

// unsent logs a request of a function that the server did not accept.
func (t *trigger) unsent(fn *Deployment, err error) {
	t.service.functions.logs.add(t.tenant+"/"+t.name, fn, t.service.Now(), &quickjs.Result{}, err)
}
