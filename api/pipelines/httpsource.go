package pipelines

import (
	"slices"

	"github.com/selvedge-db/selvedge/api"
	"github.com/selvedge-db/selvedge/compute/pipeline"
	"github.com/selvedge-db/selvedge/compute/pipelinerunner"
	"github.com/selvedge-db/selvedge/errcode"
)

// HTTPSource is a source of the type http. It is a stream of the fabric, and its mapping applies before the messages are published.
type HTTPSource struct {
	Stream string
	source *pipeline.Stream
}

// HTTPSource finds a source of a pipeline. The caller needs the right to publish to its stream, or to read the pipeline. Any other
// gets the same error whether or not the source exists.
func (p Verbs) HTTPSource(c *api.Call, name, source string) (HTTPSource, error) {
	s, err := p.findHTTPSource(c, name, source)
	if !c.MayReadWorker(name) && (err != nil || api.StreamsOf(p.service).MayPublish(c, s.Target) != nil) {
		return HTTPSource{}, api.Fail(api.Forbidden, "%s is no source of a pipeline %s to whose stream you may publish", errcode.Quote(source), errcode.Quote(name))
	}
	if err != nil {
		return HTTPSource{}, err
	}
	if coll, exists := c.Fabric.FindStream(s.Target); exists && coll.Placement != nil {
		return HTTPSource{}, api.Fail(api.BadParameter, "the key of a message chooses its region or shard in %s: publish to /_api/streams/%s/messages", errcode.Quote(s.Target), s.Target)
	}
	return HTTPSource{Stream: s.Target, source: s}, nil
}

func (p Verbs) findHTTPSource(c *api.Call, name, source string) (*pipeline.Stream, error) {
	d, err := findPipeline(c, name)
	if err != nil {
		return nil, err
	}
	entry, _ := p.service.Compute.Pipelines.Load(c.Fabric)
	runner, _ := entry.(*pipelinerunner.Runner)
	plan, err := runner.Plan(d)
	if err != nil {
		return nil, api.Fail(api.PipelineInvalid, "this version cannot compile the program: %v", err)
	}
	i := slices.IndexFunc(plan.Inputs, func(s *pipeline.Stream) bool { return s.TakesHTTP && s.Name == source })
	if i < 0 {
		return nil, api.Fail(api.CollectionNotFound, "no query of the pipeline %s reads a source %s of the type http", errcode.Quote(name), errcode.Quote(source))
	}
	return d.Resolve(c.Fabric, plan.Inputs[i]), nil
}

// Messages maps the body of a request to the messages for the source's stream.
func (s HTTPSource) Messages(body []byte) ([]api.StreamMessage, error) {
	events, err := s.source.Events(body, nil)
	if err != nil {
		return nil, api.Fail(api.BadParameter, "%v", err)
	}
	messages := make([]api.StreamMessage, len(events))
	for i, event := range events {
		messages[i] = api.StreamMessage{Payload: event, JSON: true}
	}
	return messages, nil
}
