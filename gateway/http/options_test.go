package http_test

import (
	"fmt"
	"io"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/coder/websocket"

	. "github.com/selvedge-db/selvedge/gateway/http"
	"github.com/selvedge-db/selvedge/gateway/openapi"
	"github.com/selvedge-db/selvedge/internal/testnet"
	"github.com/selvedge-db/selvedge/value"
)

// These tests hold that no input is accepted and then ignored. testdata/options/README.md explains the cases.

// optionCase is one line of a block, for one of the block's operations.
type optionCase struct {
	place                         string // file and line
	operation, method, path, body string
	setup, probes                 []string // requests
	verdict                       string
	input                         string   // as in "?limit=1"
	context                       []string // inputs that both runs get; for the verdict "test", the file and the test
}

// name returns the input without its value.
func (c *optionCase) name() string {
	name, _, _ := strings.Cut(c.input, "=")
	return name
}

// lastName returns the name by which the manual knows the input.
func (c *optionCase) lastName() string { return c.name()[strings.LastIndexAny(c.name(), "?.^%")+1:] }

// timesAQuery reports whether the case depends on how long a query takes.
func (c *optionCase) timesAQuery() bool {
	return c.lastName() == "maxRuntime" || strings.Contains(strings.Join(c.setup, " "), "QueryThreshold")
}

func readText(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func splitRequest(text string) (method, path, body string) {
	method, rest, _ := strings.Cut(text, " ")
	path, body, _ = strings.Cut(rest, " ")
	return method, path, body
}

// optionWords matches the words of a line. Spaces between double quotes separate nothing.
var optionWords = regexp.MustCompile(`(?:"(?:[^"\\]|\\.)*"|\S)+`)

func readOptionCases(t *testing.T) (cases []optionCase) {
	files, _ := filepath.Glob("testdata/options/*.txt")
	for _, file := range files {
		var shared optionCase
		var requests []string
		for i, line := range strings.Split(readText(t, file), "\n") {
			switch word, rest, _ := strings.Cut(strings.TrimSpace(line), " "); word {
			case "#":
			case "":
				requests = nil
			case "==":
				shared = optionCase{}
			case "given":
				shared.setup = append(shared.setup, rest)
			case "probe":
				shared.probes = append(shared.probes, rest)
			case "acts", "fails", "warns", "hint", "moot", "test":
				inputs, context, _ := strings.Cut(rest, " | ")
				for _, request := range requests {
					c := shared
					c.place, c.verdict, c.context = fmt.Sprint(filepath.Base(file), ":", i+1), word, optionWords.FindAllString(context, -1)
					c.operation, request, _ = strings.Cut(request, " ")
					c.method, c.path, c.body = splitRequest(request)
					for _, c.input = range optionWords.FindAllString(inputs, -1) {
						cases = append(cases, c)
					}
				}
			default:
				requests = append(requests, line)
			}
		}
	}
	return cases
}

// withMember sets a member along a path. In an array it changes the first element.
func withMember(in value.Value, path []string, v value.Value) value.Value {
	switch {
	case len(path) == 0:
		return v
	case in.Kind() == value.KindArray:
		return value.Array(append([]value.Value{withMember(in.Items()[0], path, v)}, in.Items()[1:]...)...)
	case in.IsNull():
		in = value.Object()
	}
	inner, _ := in.Get(path[0])
	return in.With(path[0], withMember(inner, path[1:], v))
}

// request returns the case's request with some inputs. The last of the same name counts.
func (c *optionCase) request(t *testing.T, inputs []string) (path, body string, header []string) {
	parse := func(text string) value.Value {
		v, err := value.Parse([]byte(text), value.DefaultLimits)
		if err != nil {
			t.Fatalf("%s: %q: %v", c.place, text, err)
		}
		return v
	}
	path, rawQuery, _ := strings.Cut(c.path, "?")
	parameters, _ := url.ParseQuery(rawQuery)
	body = c.body
	var options []string
	for _, input := range inputs {
		switch name, text, _ := strings.Cut(input[1:], "="); input[0] {
		case '?':
			parameters.Set(name, strings.Trim(text, `"`))
		case '^':
			header = append(header, name, text)
		case '%':
			options = append(options, name+": "+text)
		default:
			body = string(value.AppendJSON(nil, withMember(parse(body), strings.Split(name, "."), parse(text))))
		}
	}
	return path + "?" + parameters.Encode(), strings.NewReplacer("$OPTIONS", "OPTIONS {"+strings.Join(options, ", ")+"}", "¶", "\n").Replace(body), header
}

// volatile matches what differs between two runs of the same requests.
var volatile = regexp.MustCompile(`"(_rev|_oldRev|id|next|globallyUniqueId|objectId|pin|jwt|ticket|token|lease|since|createdAt|created_at|fingerprint|publishedAt|` +
	`started|startedAt|endedAt|deployed|ms|runTime|executionTime|peakMemoryUsage|errorMessage|sealed)":("([^"\\]|\\.)*"|[-+.e0-9]+)|` +
	`"valid_until":[12]\d{9}|127\.0\.0\.1:\d+|"demo\.\w+\.[-\w]{16,}"|"profile":\{[^}]*\}|\b\d{4}-\d\d-\d\dT[0-9:]+\.\d+Z|"\d{15,}"|"[0-9a-f]{16,}[-:\d]*"`)

// textWarnings matches the warnings of a reply, which must not pass for an effect.
var textWarnings = regexp.MustCompile(`,"warnings":\[("([^"\\]|\\.)*",?)+\]`)

// observe sends the request to a new server. It returns the status, and the replies to the request and the probes.
func (c *optionCase) observe(t *testing.T, inputs []string) (status int, seen string) {
	recorded := new(recordedCalls)
	options, hasRegions := []option{recorded.ofMembership, heldRunners}, strings.HasPrefix(c.place, "regions")
	if hasRegions {
		options[1] = recorded.ofRegions // a drop waits for the runners of its region
	}
	w := newWorld(t, options...)
	if slices.Contains([]string{"createStreamApp", "updateStreamApp", "createRegion"}, c.operation) { // they choose among the locations of the fabric
		w.addSyd()
	}
	if hasRegions {
		w.createRegions("eu", "us")
	}
	if w.planet != nil {
		defer w.planet.Stop("") // it would idle through the next runs
		defer w.startRunners()
	}
	var replies string
	if strings.Contains(c.body, "$provider") {
		replies = `"provider":"` + mockIssuer(t).URL + `"`
	}
	send := func(method, path, body string, header ...string) answer {
		for i := range header {
			header[i] = fillFromReplies(header[i], replies)
		}
		path = strings.ReplaceAll(path, "%24", "$")
		if strings.Contains(path, "transaction=$id") {
			path, header = strings.Replace(path, "transaction=$id", "", 1), []string{transactionHeader, fillFromReplies("$id", replies)}
		}
		got := w.sendAsRoot(method, fillFromReplies(path, replies), fillFromReplies(body, replies), header...)
		replies = got.body + replies
		return got
	}
	for _, request := range c.setup {
		if got := send(splitRequest(request)); got.status >= 300 {
			t.Fatalf("%s: %s: %s", c.place, request, got.body)
		}
	}
	path, body, header := c.request(t, inputs)
	got := send(c.method, path, body, header...)
	if seen = got.body; got.status >= 400 {
		t.Log(inputs, got.body)
	}
	for _, request := range c.probes {
		seen += "\n" + send(splitRequest(request)).body
	}
	return got.status, fmt.Sprint(got.status, " ", volatile.ReplaceAllString(seen, "$1"), recorded.calls)
}

var replyReference = regexp.MustCompile(`\$\w+`)

// fillFromReplies replaces $name by the first string in replies that has that name.
func fillFromReplies(text, replies string) string {
	return replyReference.ReplaceAllStringFunc(text, func(reference string) string {
		_, rest, _ := strings.Cut(replies, `"`+reference[1:]+`":"`)
		found, _, _ := strings.Cut(rest, `"`)
		return found
	})
}

func TestOptionsActOrAreRefused(t *testing.T) {
	t.Parallel()
	byBaseline := map[string][]optionCase{}
	for _, c := range readOptionCases(t) {
		if key := c.place + " " + c.operation + c.path + c.body; c.verdict != "test" {
			byBaseline[key] = append(byBaseline[key], c)
		}
	}
	for _, cases := range byBaseline {
		first := cases[0]
		t.Run(first.place+" "+first.operation, func(t *testing.T) {
			run := testnet.Run
			if slices.ContainsFunc(cases, func(c optionCase) bool { return c.timesAQuery() }) {
				run = func(t *testing.T, test func(*testing.T)) {
					t.Parallel() // in real time, because no virtual time passes while a query computes
					test(t)
				}
			}
			run(t, func(t *testing.T) {
				plainStatus, plain := first.observe(t, first.context)
				if first.verdict == "acts" { // noise must not pass for an effect
					if _, again := first.observe(t, first.context); again != plain {
						t.Fatalf("two equal runs differ; extend volatile:\n%s\n%s", plain, again)
					}
				}
				for _, c := range cases {
					status, seen := c.observe(t, append(slices.Clone(c.context), c.input))
					got := "hint"
					switch {
					case status >= 400 && plainStatus >= 400, status == 500:
						got = "broken"
					case status >= 400:
						got = "fails"
					case textWarnings.ReplaceAllString(seen, "") != textWarnings.ReplaceAllString(plain, ""):
						got = "acts"
					case seen != plain:
						got = "warns"
					}
					if got != strings.Replace(c.verdict, "moot", "hint", 1) {
						t.Errorf("%s: %s, want %s\nwithout: %s\nwith: %s", c.input, got, c.verdict, plain, seen)
					}
				}
			})
		})
	}
}

// isSentByItsTest reports whether the body of the function that the case names spells the input as a request does.
func (c *optionCase) isSentByItsTest(t *testing.T) bool {
	_, body, _ := strings.Cut(readText(t, "../../"+c.context[0]), "\nfunc "+c.context[1]+"(")
	body, _, _ = strings.Cut(body, "\n}\n")
	pattern := map[byte]string{'?': `[?&"]NAME=`, '.': `"NAME":`, '^': `"NAME",`}[c.input[0]]
	if len(c.context) > 2 {
		pattern = regexp.QuoteMeta(c.context[2])
	}
	return pattern != "" && regexp.MustCompile(strings.Replace(pattern, "NAME", c.lastName(), 1)).MatchString(body)
}

func TestEveryOptionHasACase(t *testing.T) {
	t.Parallel()
	covered := map[string]bool{}
	for _, c := range readOptionCases(t) {
		covered[c.operation+" "+c.name()], covered["* "+c.name()] = true, true
		if outer, _, nested := strings.Cut(c.name()[1:], "."); nested {
			covered[c.operation+" ."+outer] = true
		}
		if c.verdict == "test" && !c.isSentByItsTest(t) {
			t.Errorf("%s: there is no test %s that sends %s", c.place, c.context, c.input)
		}
	}
	want := map[string][]string{"*": openapi.CommonInputs()}
	for _, name := range sourceMatches(t, `\{"(\w+)", (?:nil\}|order\}|\w+Option\()`, "query/plan") {
		want["*"] = append(want["*"], "%"+name)
	}
	for _, name := range QueryOptions {
		if !covered["* ."+name] {
			want["*"] = append(want["*"], ".options."+name)
		}
	}
	for _, o := range openapi.All() {
		var err error
		if want[o.ID], err = o.Inputs(); err != nil {
			t.Fatal(err)
		}
	}
	for id, names := range want {
		if names = slices.DeleteFunc(names, func(name string) bool { return covered[id+" "+name] }); len(names) > 0 {
			t.Errorf("%s: add cases to testdata/options for %s", id, names)
		}
	}
}

func TestOptionsWithoutEffectAreInTheManual(t *testing.T) {
	t.Parallel()
	_, section, _ := strings.Cut(readText(t, "../../docs/reference/hints.md"), "\n## Requests and queries\n")
	section, warned, _ := strings.Cut(section, "\n## Options that are no hints\n")
	warned, _, _ = strings.Cut(warned, "\n## ")
	var listed []string
	for _, row := range regexp.MustCompile(`(?m)^\|[^|]*\|([^|]*)\|`).FindAllStringSubmatch(section, -1) {
		for _, name := range regexp.MustCompile("`([-\\w]+)`").FindAllStringSubmatch(row[1], -1) {
			listed = append(listed, name[1])
		}
	}
	cases := readOptionCases(t)
	has := func(name string, verdicts ...string) bool {
		return slices.ContainsFunc(cases, func(c optionCase) bool { return c.lastName() == name && slices.Contains(verdicts, c.verdict) })
	}
	for _, name := range listed {
		if !has(name, "hint") && !slices.Contains(socketHints, name) {
			t.Errorf("hints.md lists %s, which no case shows to be a hint", name)
		}
	}
	for _, c := range cases {
		if c.verdict == "hint" && !slices.Contains(listed, c.lastName()) || c.verdict == "warns" && !strings.Contains(warned, "`"+c.lastName()+"`") {
			t.Errorf("%s: add %s to hints.md", c.place, c.lastName())
		}
		if c.verdict == "moot" && !has(c.lastName(), "acts", "fails", "test") {
			t.Errorf("%s: %s acts in no operation", c.place, c.lastName())
		}
	}
}

var socketHints = strings.Fields(`producerName consumerName readerName initialSequenceId sendTimeoutMillis maxPendingMessages batchingEnabled
	batchingMaxMessages batchingMaxPublishDelay compressionType messageRoutingMode`)

func TestOptionsOfSocketsThatAreHints(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		address, hints := w.listen(), "?"+strings.Join(socketHints, "=1&")+"=1&"
		const topic = "/persistent/demo/c8global._system/c8globals.s"
		consumer, reader := w.openSocket(address, "consumer"+topic+"/mail"+hints), w.openSocket(address, "reader"+topic+hints)
		for _, payload := range []string{"YQ==", "Yg=="} {
			sendText(t, w.openSocket(address, "producer"+topic+hints), `{"payload":"`+payload+`"}`)
			for _, got := range []value.Value{receiveJSON(t, consumer), receiveJSON(t, reader)} {
				if field(t, got, "payload").Str() != payload {
					t.Errorf("received %s, want %s", got, payload)
				}
			}
		}
	})
}

func TestOptionsOfJobs(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for range 2 {
			w.good(202, "GET", base+"/collection", "", asyncHeader, "store")
		}
		w.awaitJobs()
		if got := w.sendAsRoot("GET", base+"/job/done?count=1", "").body; strings.Count(got, `"`) != 2 {
			t.Errorf("count=1: %s", got)
		}
		for i, stamp := range []string{"1", "99999999999.5"} {
			w.good(200, "DELETE", base+"/job/expired?stamp="+stamp, "")
			if got := w.good(200, "GET", base+"/job/done", ""); got.Len() != 2-2*i {
				t.Errorf("after stamp=%s: %s", stamp, got)
			}
		}
	})
}

func TestOptionsOfRooms(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(202, "POST", base+"/streams/s", "")
		otp := field(t, w.good(200, "POST", "/apid/otp", ""), "otp").Str()
		socket, _, err := websocket.Dial(t.Context(), "ws://"+w.listen()+base+"/streams/s/rooms/r/enter?data=4711&otp="+otp, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = socket.CloseNow() }()
		receiveJSON(t, socket)
		if got := w.call("GET", base+"/streams/s/rooms/r", "").body; !strings.Contains(got, `"data":4711`) {
			t.Errorf("guests: %s", got)
		}
	})
}

func TestOptionsOfLogs(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		w.good(200, "PUT", base+"/functions/f", `{"code":"export default () => console.log('awaited')"}`)
		var call sync.WaitGroup
		defer call.Wait()
		call.Go(func() { w.call("POST", base+"/functions/f/call", "{}") })
		if got := w.call("GET", base+"/functions/f/logs?wait=60", "").body; !strings.Contains(got, "awaited") {
			t.Errorf("logs: %s", got)
		}
	})
}

func TestOptionsOfTheSignInCallback(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w, _ := newOIDCWorld(t, "http://127.0.0.1:8400")
		for first, want := range map[string]string{"?state=x": "belongs to no sign-in", "?code=x": "rejected the authorization code",
			"?error=no&error_description=tomorrow": "tomorrow"} {
			start := w.browse("/_open/oidc/start", "")
			back := strings.Replace(authorizeAtProvider(t, start.Header.Get("Location")), "?", first+"&", 1)
			page, err := io.ReadAll(w.browse(back, start.Cookies()[0].Name+"="+start.Cookies()[0].Value).Body)
			if !strings.Contains(string(page), want) {
				t.Errorf("%s: %s, %v", first, page, err)
			}
		}
	})
}

func TestOptionsOfPeriodicQueries(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		feed, status := openLiveQuery(t, w.listen(), rootKey, "query=RETURN+RAND()&every=1")
		for results := 0; results < 2; results += strings.Count(feed.Text(), "data:") {
			if !feed.Scan() {
				t.Fatalf("the feed ended without a second result: %d, %v", status, feed.Err())
			}
		}
	})
}

func TestOptionsOfExpiry(t *testing.T) {
	testnet.Run(t, func(t *testing.T) {
		w := newWorld(t)
		for expiration, want := range map[string]int{"true": 0, "false": 1} {
			path := base + "/kv/c" + expiration
			w.good(200, "POST", path+"?expiration="+expiration, "")
			got := w.good(202, "PUT", path+"/value", `[{"_key":"a","value":1,"expireAt":-1},{"_key":"b","value":1,"expireAt":9e9},{"_key":"c","value":1,"expireAt":9e9}]`)
			if strings.Count(got.String(), "warnings") != want || strings.Count(got.Items()[1].String(), "warnings") != want {
				t.Errorf("expiration=%s: %s", expiration, got)
			}
		}
	})
}
