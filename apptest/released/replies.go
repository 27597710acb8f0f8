package released

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
)

// A script of HTTP requests is replayed against a server, to check that its replies are still compatible with those of earlier releases.

// Request is one line of a script:
//
//	METHOD PATH [Header=value ...] [BODY] [=> NAME=.member.path | => shallow | => poll]
//
// $NAME in a later line stands for that member of the reply. "shallow" keeps only the top members of a reply whose details depend
// on timing. "poll" repeats a request while it gets 202. Empty lines and those that begin with # are skipped.
type Request struct {
	Method, Path, Body string
	Headers            map[string]string
	Poll               bool // the sender repeats it until the status is not 202
}

// Reply is the server's answer to a Request.
type Reply struct {
	Status int
	Header func(name string) string
	Body   []byte
}

var (
	scriptLine = regexp.MustCompile(`^([A-Z]+) (\S+)((?: [A-Z][\w-]+=\S+)*)(?: (.*?))??(?: => (shallow|poll|\w+=\.\S+))?$`)
	scriptName = regexp.MustCompile(`\$[A-Z]+`)
)

// Replay sends the requests of a script in order. It returns the status, header names and JSON field types of each reply as
// Facts: short statements that must remain true in later releases.
func Replay(script string, send func(Request) Reply) (Facts, error) {
	facts, variables := Facts{}, map[string]string{}
	for i, line := range strings.Split(script, "\n") {
		if line == "" || line[0] == '#' {
			continue
		}
		match := scriptLine.FindStringSubmatch(line)
		if match == nil {
			return nil, fmt.Errorf("line %d of the script is not a request: %s", i+1, line)
		}
		fill := func(text string) string {
			return scriptName.ReplaceAllStringFunc(text, func(name string) string { return variables[name[1:]] })
		}
		request := Request{Method: match[1], Path: fill(match[2]), Body: fill(match[4]), Headers: map[string]string{}, Poll: match[5] == "poll"}
		for header := range strings.FieldsSeq(fill(match[3])) {
			name, text, _ := strings.Cut(header, "=")
			request.Headers[name] = text
		}
		body := facts.addReply(fmt.Sprintf("%03d %s %s", i+1, match[1], match[2]), send(request), match[5] == "shallow")
		if name, path, ok := strings.Cut(match[5], "=."); ok {
			for member := range strings.SplitSeq(path, ".") {
				members, _ := body.(object)
				body = members[member]
			}
			variables[name] = fmt.Sprint(body)
		}
	}
	return facts, nil
}

// addReply records the facts of a reply under subject, the label of its request. It returns the body if that is JSON.
func (f Facts) addReply(subject string, r Reply, shallow bool) (body any) {
	media, _, _ := strings.Cut(r.Header("Content-Type"), ";")
	f.add(subject, fmt.Sprint("status ", r.Status, " ", media))
	for _, name := range []string{"ETag", "Location", "X-C8-Error-Codes"} {
		if r.Header(name) != "" {
			f.add(subject, "header "+name)
		}
	}
	decoder := json.NewDecoder(bytes.NewReader(r.Body))
	decoder.UseNumber() // so that a number can be used in a later request
	if decoder.Decode(&body) != nil {
		return nil
	}
	f.addValue(subject, "", body, shallow)
	members, _ := body.(object)
	for _, name := range []string{"errorNum", "errorCode"} { // programs branch on these
		if code, ok := members[name]; ok {
			f.add(subject, fmt.Sprint(".", name, " = ", code))
		}
	}
	return body
}

// addValue records the JSON type of v and of its contents, as in ".result[].name string". Of a null it records only that it is present.
func (f Facts) addValue(subject, path string, v any, shallow bool) {
	kind, descend := untypedSuffix, !shallow || path == ""
	switch v := v.(type) {
	case bool:
		kind = " boolean"
	case json.Number:
		kind = " number"
	case string:
		kind = " string"
	case []any:
		kind = " array"
		for _, item := range v {
			if !shallow {
				f.addValue(subject, path+"[]", item, false)
			}
		}
	case object:
		kind = " object"
		for name, member := range v {
			if descend {
				f.addValue(subject, path+"."+name, member, shallow)
			}
		}
	}
	f.add(subject, path+kind)
}
