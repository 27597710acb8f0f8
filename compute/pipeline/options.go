package pipeline

import (
	"cmp"
	"strings"
)

// applyOption applies an option of a stream. For an invalid one it returns a hint that says what is valid. s.form is the kind
// of CREATE statement that declares s, and s.Target is its name in the fabric. s.ChangesOf is the collection whose change
// events a source reads.
func (c *checker) applyOption(s *Stream, option, text string) (hint string) {
	table := s.form == formTable || s.form == formStore
	option, text = c.canonicalOption(s, option, text)
	if _, ok := mappingOption(option); ok {
		return s.applyMappingOption(option, text)
	}
	if hint, known := s.applySinkOption(option, text); known {
		return hint
	}
	switch option {
	case "type":
		switch {
		case s.form == formSource && text == "database":
			s.ChangesOf = s.Target
		case refusedTypes[strings.ToLower(text)] != "":
			return refusedTypes[strings.ToLower(text)]
		case table != (text == "database") || !table && text != "stream":
			return map[bool]string{true: "the type is 'database'", false: "the type is 'stream'; a source can also be 'database', to read the changes of a collection"}[table]
		}
	case "topic.field":
		if s.topicName = text; s.form != formSource || text == "" {
			return "write the name of a field in the options of CREATE SOURCE"
		}
	case "collection.type":
		if text != "doc" {
			return "write 'doc', and create a collection of another type before the deployment"
		}
	case "stream", "stream.list", "collection":
		if option == "collection" && !table && s.form != formSource || text == "" || strings.Contains(text, ",") {
			return "a table has the option collection, a stream the option stream, each with one name"
		}
		if s.Target = text; option == "collection" && !table {
			s.ChangesOf = text
		}
	case "replication.type":
		if text != "global" && text != "local" {
			return "it is 'global' or 'local'"
		}
		s.Local, s.Global = text == "local", text == "global"
	case "subscription.initial.position":
		if !strings.EqualFold(text, "earliest") && !strings.EqualFold(text, "latest") {
			return "it is 'Earliest' or 'Latest'"
		}
		c.Earliest, s.initialPosition = strings.EqualFold(text, "earliest"), strings.ToLower(text)
	default:
		return c.applyOtherOption(s, option, text)
	}
	return ""
}

// StartsEarliest reports whether a new pipeline reads the messages that an input stream already has. An input without
// subscription.initial.position follows the last such option in the program.
func (p *Program) StartsEarliest(input string) bool {
	earliest := p.Earliest
	for _, s := range p.Streams {
		if s.Input && s.Target == input && s.initialPosition != "" {
			earliest = s.initialPosition == "earliest"
		}
	}
	return earliest
}

// These tables translate the option and type names of the reference system, the third-party service whose API Selvedge also serves.
var (
	optionSynonyms = map[string]string{"collection.name": "collection", "stream.type": "replication.type", "source.type": "type", "sink.type": "type", "on.error": "onerror.action"}
	typeSynonyms   = map[string]string{"c8streams": "stream", "c8db": "database", "logger": "log"}
)

// canonicalOption translates the reference system's spelling of an option.
func (c *checker) canonicalOption(s *Stream, written, writtenText string) (option, text string) {
	option, text = cmp.Or(optionSynonyms[written], written), writtenText
	switch lower := strings.ToLower(text); {
	case option == "type" && lower == "http" && s.form == formSource:
		text, s.TakesHTTP = "stream", true
		c.warn(s.Name + " opens no port of its own: send its events to POST /_api/streamapps/http/" + cmp.Or(c.Name, "PIPELINE") + "/" + s.Name)
	case option == "type":
		text = cmp.Or(typeSynonyms[lower], lower)
	case option == "map.type" && lower == "passthrough":
		text = "json"
	case option == "map.type", option == "replication.type", option == "collection.type":
		text = lower
	case strings.HasPrefix(option, "attributes."):
		option = "map." + option
	}
	return option, text
}

const autoTuningReason = "pipelines adapt to the load"

// ignoredOptions says why some options of the reference system have no effect.
var ignoredOptions = map[string]string{
	"batch.size": autoTuningReason, "batch.flush.time.ms": autoTuningReason, "num.consumers": autoTuningReason, "num.io.threads": autoTuningReason, "num.listener.threads": autoTuningReason,
	"receiver.queue.size": autoTuningReason, "subscription.type": autoTuningReason, "subscription.mode": autoTuningReason,
	"priority":     "a log has no priorities",
	"receiver.url": "messages are published through the API of the location",
}

// warnIgnored warns of a setting that has no effect.
func (p *Program) warnIgnored(what, why string) {
	p.warn(what + " has no effect: " + why)
}

// applyOtherOption handles OnError.action, and the options that are ignored, unsupported or unknown.
func (c *checker) applyOtherOption(s *Stream, option, text string) (hint string) {
	switch {
	case option == "onerror.action":
		action := strings.ToLower(text)
		if s.onError = action == "stream"; !s.onError && action != "log" && action != "wait" {
			return "it is 'log', 'wait' or 'stream'"
		}
		return ""
	case ignoredOptions[option] != "":
		c.warnIgnored("the option "+option, ignoredOptions[option])
		return ""
	case strings.HasPrefix(option, "distribution."):
		return distributionHint
	}
	return didYouMean(option, optionNames(), knownOptions())
}
