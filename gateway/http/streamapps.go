package http

import (
	"net/http"
	"slices"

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
	return value.Object(str("name", p.Name), str("definition", p.Text), member("isActive", value.Bool(p.Active)), member("regions", textArray(regions)))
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

// sendStreamApps answers with stream applications.
func (q *request) sendStreamApps(list []pipelines.Info, err error) error {
	if err != nil {
		return err
	}
	return q.ok(http.StatusOK, member("streamApps", each(list, q.streamAppValue)))
}

func (q *request) sendStreamApp(p pipelines.Info, err error) error {
	return q.sendStreamApps([]pipelines.Info{p}, err)
}

// readStreamApp reads the pipeline in the request body. If name is empty, the annotation @App:name in its text supplies it. Regions that are
// not locations of the fabric are ignored, because the request may name those of another system.
func (q *request) readStreamApp(name string) (r pipelines.DeployRequest, err error) {
	body, err := q.json()
	if err != nil {
		return r, err
	}
	f := object(body)
	r = pipelines.DeployRequest{Name: name, Text: f.want("definition"), Active: true}
	if regions, _ := body.Get("regions"); regions.Kind() == value.KindArray && f.err == nil {
		r.Locations = []string{}
		for _, location := range q.fabricLocationNames() {
			if slices.ContainsFunc(regions.Items(), func(region value.Value) bool { return region.Str() == location }) {
				r.Locations = append(r.Locations, location)
			}
		}
	}
	if name == "" && f.err == nil {
		r.Name, f.err = pipelines.ProgramName(r.Text)
	}
	return r, f.err
}

func (q *request) listStreamApps() error {
	list, err := q.pipelines().List(q.ctx, &q.call)
	return q.sendStreamApps(list, err)
}

func (q *request) createStreamApp() error {
	r, err := q.readStreamApp("")
	if err != nil {
		return err
	}
	return q.sendStreamApp(q.pipelines().Deploy(q.ctx, &q.call, r))
}

func (q *request) checkStreamApp() error {
	if _, err := q.readStreamApp(""); err != nil {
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
	active, err := q.query.flag("active", true)
	if err != nil {
		return err
	}
	if !active {
		return q.sendStreamApp(q.pipelines().Stop(q.ctx, &q.call, p.Name))
	}
	return q.sendStreamApp(q.pipelines().Resume(q.ctx, &q.call, p.Name))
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
