package http

import (
	"cmp"
	"net/http"
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/api/operation"
	"github.com/selvedge-db/selvedge/api/pipelines"
	"github.com/selvedge-db/selvedge/value"
)

// These handlers let clients written for Macrometa manage pipelines, which are jobs in streaming SQL. That API calls a pipeline a "stream
// application", and the locations at which it runs "regions".

// streamAppValue describes a pipeline as a stream application.
func (q *request) streamAppValue(p *pipelines.Info) value.Value {
	regions := p.Locations
	if len(regions) == 0 {
		regions = q.fabricLocationNames()
	}
	out := value.Object(str("name", p.Name), str("definition", pipelines.WrittenText(p.Text)), member("isActive", value.Bool(p.Active)), member("regions", textArray(regions)))
	if p.BlockedReason != "" {
		out = out.With("waits", value.String(p.BlockedReason))
	}
	return out
}

// fabricLocationNames returns the names of the locations that hold the fabric.
func (q *request) fabricLocationNames() (out []string) {
	if state, err := q.server.service.MeshState(q.ctx, &q.call); err == nil {
		for _, l := range state.Locations {
			out = append(out, l.Name)
		}
	}
	return out
}

func (q *request) sendStreamApp(p pipelines.Info, err error) error {
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, append(warningsMember(p.Warnings), member("streamApps", value.Array(q.streamAppValue(&p))))...)
}

// readStreamApp reads the pipeline in the request body. If name is empty, the annotation @App:name in its text supplies it.
func (q *request) readStreamApp(name string) (r pipelines.DeployRequest, err error) {
	body, err := q.json()
	if err != nil {
		return r, err
	}
	f := object(body)
	r = pipelines.DeployRequest{Name: name, Text: f.want("definition"), Active: f.flag("isActive", true), Locations: f.names("regions"), Restart: f.flagOr("restart"), Worker: true}
	r.KeepStopped = name != "" && f.flagOr("isActive") == nil
	slices.Sort(r.Locations)
	r.Locations = slices.Compact(r.Locations)
	if name == "" && f.err == nil {
		r.Name, f.err = pipelines.ProgramName(r.Text)
	}
	if given := f.text("name"); given != "" && given != r.Name {
		f.fail("name is %s, but the stream application is called %s: leave name out", quote(given), quote(r.Name))
	}
	return r, f.err
}

func (q *request) listStreamApps() error {
	list, err := q.pipelines().List(q.ctx, &q.call)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("streamApps", each(list, q.streamAppValue)))
}

func (q *request) createStreamApp() error {
	r, err := q.readStreamApp("")
	if err != nil {
		return err
	}
	return q.sendStreamApp(q.pipelines().Deploy(q.ctx, &q.call, r))
}

func (q *request) checkStreamApp() error {
	r, err := q.readStreamApp("")
	if err != nil {
		return err
	}
	if err := q.pipelines().Validate(q.ctx, &q.call, r); err != nil {
		return err
	}
	return q.ok(http.StatusOK)
}

func (q *request) listStreamAppSamples() error {
	return q.ok(http.StatusOK, member("streamAppSample", value.Array()))
}

func (q *request) getStreamApp() error {
	return q.sendStreamApp(q.pipelines().Get(q.ctx, &q.call, q.path.at(1)))
}

func (q *request) updateStreamApp() error {
	r, err := q.readStreamApp(q.path.at(1))
	if err != nil {
		return err
	}
	return q.sendStreamApp(q.pipelines().Deploy(q.ctx, &q.call, r))
}

func (q *request) activateStreamApp() error {
	p, err := q.pipelines().Get(q.ctx, &q.call, q.path.at(1))
	if err != nil {
		return err
	}
	active, err := q.wantsActive()
	if err != nil {
		return err
	}
	if !active {
		return q.sendStreamApp(q.pipelines().Stop(q.ctx, &q.call, p.Name))
	}
	return q.sendStreamApp(q.pipelines().Resume(q.ctx, &q.call, p.Name))
}

// wantsActive reads the parameter active. Without it the body decides, so that a request to stop never starts a pipeline.
func (q *request) wantsActive() (bool, error) {
	if q.query.get("active") != "" {
		return q.query.flag("active", true)
	}
	body, err := q.jsonOr(value.Object())
	f := object(body)
	active := f.flag("active", f.flag("isActive", true))
	return active, cmp.Or(err, f.err)
}

// askStreamApp runs an ad hoc query on a table of a pipeline.
func (q *request) askStreamApp() error {
	body, err := q.json()
	if err != nil {
		return err
	}
	f := object(body)
	text := f.want("query")
	if f.err != nil {
		return f.err
	}
	b, err := q.pipelines().QueryTable(q.ctx, &q.call, q.path.at(2), text)
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("records", value.Lazy(append(append([]byte{'['}, b.Rows...), ']'))))
}

// publishToStreamApp answers POST /streamapps/http/PIPELINE/SOURCE. It publishes the events of the body in one transaction.
func (q *request) publishToStreamApp() error {
	source, err := q.pipelines().HTTPSource(&q.call, q.path.at(2), q.path.at(3))
	if err != nil {
		return err
	}
	body, err := q.read()
	if err != nil {
		return err
	}
	err = q.api.DoNested(operation.Find("publishMessages"), source.Stream, func() error {
		messages, err := source.Messages(body)
		if err == nil {
			_, err = api.StreamsOf(q.server.service).Publish(q.ctx, &q.call, source.Stream, messages)
		}
		return err
	})
	if err != nil {
		return err
	}
	return q.ok(http.StatusAccepted)
}
