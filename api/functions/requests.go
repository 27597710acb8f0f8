package functions

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/requests"
	"github.com/selvedge-db/selvedge/compute/trigger"
	"github.com/selvedge-db/selvedge/errcode"
	"github.com/selvedge-db/selvedge/stream/consumer"
	"github.com/selvedge-db/selvedge/value"
)

// A user-defined function calls db.request to send an HTTP request, such as a webhook. Its transaction may still abort or be retried,
// so the request is only published to a stream, as part of that transaction. Package outbox sends it after the commit. functionHost is
// the server's side of the db object; elsewhere in this file, a host is the destination of a request.

// maxRequests limits the requests of one transaction, and the hosts of a function.
const maxRequests = 100

// checkHosts validates the allowlist of hosts with which a function is deployed. It also checks that the name of its request stream is
// free, or belongs to a replicated stream.
func checkHosts(c *api.Call, d *DeployRequest) error {
	if len(d.Hosts) == 0 {
		return nil
	}
	if len(d.Hosts) > maxRequests {
		return api.Fail(api.BadParameter, "hosts has %d names, at most %d are possible", len(d.Hosts), maxRequests)
	}
	for _, host := range d.Hosts {
		if err := requests.CheckHost(host); err != nil {
			return api.Fail(api.BadParameter, "hosts: %v", err)
		}
	}
	name := d.Name + trigger.RequestsSuffix
	if coll, ok := c.Fabric.FindStream(name); ok && (coll.Stream == nil || coll.Local) {
		return api.Fail(api.BadParameter, "the requests of the function go to the stream %s, and another collection has this name: choose another name for the function", errcode.Quote(name))
	}
	return nil
}

// queueRequest publishes a request, to be sent when the transaction is committed.
func (h *functionHost) queueRequest(address string, options value.Value) error {
	r, err := h.parseRequest(address, options)
	if err != nil || h.trial != nil { // a dry run (trial) only validates the request
		return err
	}
	redactor, err := h.redactor() // keeps the values of secrets out of the stored request
	if err != nil {
		return err
	}
	// If the call runs in a region (the part of a fabric that only certain locations may store), the key names the person whose data it
	// handles. h.depth is a hop count that stops functions from triggering each other forever.
	m := api.StreamMessage{Key: h.subjectKey(), Payload: value.AppendJSON(nil, redactor.RedactRequest(r.Value())), Properties: consumer.WithDepth(value.Null(), h.depth), JSON: true}
	return api.StreamsOf(h.service).PublishUnchecked(h.call, h.function.Name+trigger.RequestsSuffix, m)
}

// parseRequest parses a request, and refuses one that the function may not send.
func (h *functionHost) parseRequest(address string, options value.Value) (requests.Request, error) {
	r, err := requests.Read(address, options)
	if err != nil {
		return r, api.Fail(api.BadParameter, "db.request: %v", err)
	}
	if !r.Granted(h.function.Hosts) {
		return r, api.Fail(api.Forbidden, "the function may not send requests to %s: deploy it with that host in `hosts` (--host on the command line)", errcode.Quote(r.Host()))
	}
	if r.Sign != "" && !slices.Contains(h.function.Secrets, r.Sign) {
		return r, api.Fail(api.Forbidden, "the function may not sign with the secret %s: deploy it with that name in `secrets`", errcode.Quote(r.Sign))
	}
	if h.requests++; h.requests > maxRequests {
		return r, api.Fail(api.ResourceLimit, "a transaction sends at most %d requests", maxRequests)
	}
	// r.Reply names the stream that gets the HTTP response. The error suggests an action: a function that is not one transaction, and so
	// can wait for the response itself.
	if r.Reply != "" && h.call.Fabric.Scope.Region != "" {
		return r, api.Fail(api.BadParameter, "db.request: a request in a region has no reply: use fetch in an action")
	}
	if r.Reply != "" && h.call.RestrictsWriting(r.Reply) {
		return r, api.Fail(api.Forbidden, "db.request: a role restricts what the function publishes to %s, and a reply is not checked: use another stream", errcode.Quote(r.Reply))
	}
	if r.Reply != "" {
		return r, errcode.OrNil(api.StreamsOf(h.service).MayPublish(h.call, r.Reply))
	}
	return r, nil
}
