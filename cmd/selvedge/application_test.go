package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/selvedge-db/selvedge/api/definition/definitiontest"
	"github.com/selvedge-db/selvedge/client"
	"github.com/selvedge-db/selvedge/cmd/selvedge/project"
	"github.com/selvedge-db/selvedge/internal/doctest"
	"github.com/selvedge-db/selvedge/internal/testport"
	"github.com/selvedge-db/selvedge/internal/testsize"
)

// workspace is a folder with a project in notes/, and the dev command that runs it. That command opens real sockets, so it runs in real time.
type workspace struct {
	t           testing.TB
	dir         string
	port        int
	environment []string
	mu          sync.Mutex
	unread      string // the output of dev after the last text that was awaited
}

func newWorkspace(t testing.TB) *workspace {
	w := &workspace{t: t, dir: t.TempDir(), port: testport.Take(t, 3)}
	w.environment = []string{"SELVEDGE_URL=" + w.url(0), "SELVEDGE_API_KEY=" + testKey, "HOME=" + w.dir}
	return w
}

func (w *workspace) url(location int) string {
	return "http://127.0.0.1:" + strconv.Itoa(w.port+location)
}

func (w *workspace) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *workspace) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.unread += string(p)
	return len(p), nil
}

// await consumes the output of dev up to a text.
func (w *workspace) await(text string) {
	w.t.Helper()
	for deadline := time.Now().Add(examplePatience); ; time.Sleep(2 * time.Millisecond) {
		w.mu.Lock()
		before, after, found := strings.Cut(w.unread, text)
		if found {
			w.unread = after
		}
		w.mu.Unlock()
		if found {
			return
		}
		if time.Now().After(deadline) {
			w.t.Fatalf("dev did not print %q:\n%s", text, before)
		}
	}
}

// arguments splits a command line, and replaces its folders and addresses with those of the test.
func (w *workspace) arguments(line string) []string {
	words := regexp.MustCompile(`'[^']*'|\S+`).FindAllString(strings.ReplaceAll(line, "http://127.0.0.1:8401", w.url(1)), -1)
	for i := 1; i < len(words); i++ {
		switch words[i] = strings.Trim(words[i], "'"); words[i-1] {
		case "init", "apply", "pull", "types", "--app":
			words[i] = filepath.Join(w.dir, words[i])
		}
	}
	return words[1:]
}

// run runs a command line, checks the exit code and that the output contains each of wants, and returns the output.
func (w *workspace) run(line string, code int, wants ...string) string {
	w.t.Helper()
	var out strings.Builder
	if got := run(w.t.Context(), w.arguments(line), strings.NewReader(""), &out, &out, w.environment); got != code {
		w.t.Fatalf("%s: exit code %d, want %d\n%s", line, got, code, &out)
	}
	for _, want := range wants {
		if !strings.Contains(out.String(), strings.TrimSpace(want)) {
			w.t.Fatalf("%s does not print %q:\n%s", line, want, &out)
		}
	}
	return out.String()
}

// serve starts a dev command in the background and waits until it is ready.
func (w *workspace) serve(line string) {
	w.t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	a := newApp(strings.NewReader(""), w, w, nil)
	a.functions = functionRunner()
	var running sync.WaitGroup
	running.Go(func() { a.run(ctx, w.arguments(fmt.Sprintf("%s --wan none --port %d", line, w.port))) })
	w.t.Cleanup(func() { cancel(); running.Wait() })
	if strings.Contains(line, "--app") {
		w.await(w.url(0) + "/_site/demo/notes/\n")
	}
	w.await(readyLine)
}

func (w *workspace) read(file string) string {
	text, err := os.ReadFile(filepath.Join(w.dir, file))
	w.must(err)
	return string(text)
}

func (w *workspace) save(file, text string) {
	w.must(project.Files{file: []byte(text)}.Write(w.dir, true))
}

// patch applies a diff that only adds lines.
func (w *workspace) patch(file, diff string) {
	before, after := "\n", "\n"
	for line := range strings.Lines(diff) {
		if after += line[1:]; line[0] != '+' {
			before += line[1:]
		}
	}
	if strings.Count(w.read(file), before) != 1 {
		w.t.Fatalf("%s does not have exactly one %q", file, before)
	}
	w.save(file, strings.Replace(w.read(file), before, after, 1))
}

// codeBlocks returns the language, the argument and the text of each code block of a page, at the indexes 1 to 3.
func (w *workspace) codeBlocks(page string) [][]string {
	text, err := os.ReadFile("../../docs/" + page)
	w.must(err)
	return regexp.MustCompile("(?ms)^```(\\w*) ?([^\n]*)\n(.*?)^```$").FindAllStringSubmatch(doctest.WithOutput(string(text)), -1)
}

// checkExcerpt demands that a file has the lines of an excerpt, in their order.
func (w *workspace) checkExcerpt(file, excerpt string) {
	rest := "\n" + w.read(file)
	for line := range strings.Lines(excerpt) {
		_, after, found := strings.Cut(rest, "\n"+line)
		if !found {
			w.t.Fatalf("%s lacks the line %q of the tutorial", file, line)
		}
		rest = "\n" + after
	}
}

// followTutorial runs the commands and makes the file edits of the tutorial. A block of text shows output of dev.
func (w *workspace) followTutorial() {
	for _, block := range w.codeBlocks("start/tutorial.md") {
		switch language, argument, text := block[1], block[2], block[3]; {
		case argument == "server":
			w.serve(text)
		case language == "sh":
			for line := range strings.Lines(strings.TrimSpace(regexp.MustCompile(`\n+#>`).ReplaceAllString(text, "#>"))) {
				parts := strings.Split(strings.TrimSpace(line), "#>")
				w.typeCommand(parts[0], parts[1:])
			}
		case language == "text":
			w.await(text)
		case strings.HasPrefix(argument, "from "):
			w.checkExcerpt(strings.TrimPrefix(argument, "from "), text)
		case language == "diff":
			w.patch(argument, text)
			w.await("all locations have version")
		case argument != "":
			w.save(argument, text)
			w.await("all locations have version")
		}
	}
}

// typeCommand does what a shell would do with a line of the tutorial.
func (w *workspace) typeCommand(line string, wants []string) {
	if setting, ok := strings.CutPrefix(line, "export "); ok {
		w.environment = append(w.environment, setting)
	} else if curl := regexp.MustCompile(`^curl -s http://127.0.0.1:8400(\S+) -d '(.*)'$`).FindStringSubmatch(line); curl != nil {
		_, reply := w.post(w.url(0)+curl[1], curl[2])
		for _, want := range wants {
			if !strings.Contains(reply, strings.TrimSpace(want)) {
				w.t.Fatalf("%s does not print %q:\n%s", line, want, reply)
			}
		}
	} else {
		w.run(line, exitDone, wants...)
	}
}

// post sends a body as curl -d does, and returns the status and the reply.
func (w *workspace) post(url, body string) (int, string) {
	response, err := http.Post(url, "application/x-www-form-urlencoded", strings.NewReader(body))
	w.must(err)
	defer func() { _ = response.Body.Close() }()
	reply, err := io.ReadAll(response.Body)
	w.must(err)
	return response.StatusCode, string(reply)
}

const publicFunctions = "/_tenant/demo/_fabric/notes/_api/web/"

// signIn gets a ticket from a public function in Tokyo, as the application's web page does, and returns its client.
func (w *workspace) signIn(function, body string) *client.Client {
	status, text := w.post(w.url(2)+publicFunctions+function, body)
	if status != http.StatusOK {
		w.t.Fatalf("%s: %d %s", function, status, text)
	}
	var reply struct{ Ticket string }
	w.must(json.Unmarshal([]byte(text), &reply))
	c, err := client.New(client.Config{URL: w.url(2), Token: reply.Ticket, Fabric: "notes"})
	w.must(err)
	return c
}

// The steps share one dev cluster, because starting it takes longer than any of them.
func TestFirstApplication(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.followTutorial()
	w.checkPrivateNotes()
	w.checkDevSurvivesMistakes()
	w.checkPull()
	w.checkReferenceManifest()
}

// asEndUser repeats a request that is throttled: on a busy machine, one call can use up an end user's share of time.
func asEndUser(request func() error) error {
	err := request()
	for deadline := time.Now().Add(examplePatience); client.StatusOf(err) == http.StatusTooManyRequests && time.Now().Before(deadline); {
		time.Sleep(100 * time.Millisecond)
		err = request()
	}
	return err
}

func (w *workspace) checkPrivateNotes() {
	const ada = `{"name": "ada", "password": "correct horse"}`
	if status, reply := w.post(w.url(2)+publicFunctions+"logIn", strings.Replace(ada, "correct", "another", 1)); status != http.StatusUnauthorized {
		w.t.Errorf("a wrong password gets %d %s", status, reply)
	}
	ctx, stranger := w.t.Context(), w.signIn("signIn", "{}")
	var note struct {
		Key string `json:"key"`
	}
	w.must(w.signIn("logIn", ada).CallFunction(ctx, "addNote", map[string]any{"text": "private"}, &note))
	w.await("tok addNote info: added note")
	// The timer has removed the note about milk, so two shared ones are left.
	for c, want := range map[*client.Client]int{w.signIn("logIn", ada): 3, stranger: 2} {
		var got []int
		err := asEndUser(func() error { return c.QueryAll(ctx, client.Query{Text: "FOR n IN notes RETURN 1"}, &got) })
		if len(got) != want {
			w.t.Errorf("an end user sees %d notes, want %d: %v", len(got), want, err)
		}
	}
	for function, want := range map[string]string{"like": "no such note", "removeLater": "not your note"} {
		err := asEndUser(func() error { return stranger.CallFunction(ctx, function, note, nil) })
		if err == nil || !strings.Contains(err.Error(), want) {
			w.t.Errorf("%s for the private note of another: %v", function, err)
		}
	}
}

func (w *workspace) checkDevSurvivesMistakes() {
	w.save("notes/functions/answer.ts", "\nexport { default } from '../lib/answer'")
	w.await("functions/answer.ts:2: ")
	w.save("notes/lib/answer.ts", "export default () => 42")
	w.await("all locations have version")
	w.run("selvedge fn call answer --url "+w.url(1), exitDone, "42")
	w.save("notes/queries/wrong.c8ql", "FOR FOR")
	w.await("queries/wrong.c8ql:")
}

func (w *workspace) checkPull() {
	w.run("selvedge pull notes --force", exitFailed, "nothing was written", "web/app.ts, functions/answer.ts")
	w.run("selvedge init notes", exitFailed, "nothing was written")
	w.run("selvedge pull copy", exitDone)
	w.run("selvedge apply copy --dry-run", exitDone, "no changes")
	w.save("copy/public/index.html", "edited")
	w.run("selvedge pull copy", exitFailed, "nothing was written", "--force")
	w.run("selvedge pull copy --force", exitDone)
}

func TestDefaultFabricInProjectFolder(t *testing.T) {
	t.Parallel()
	w := &workspace{t: t, dir: t.TempDir()}
	w.save(project.ManifestFile, "fabric: shop")
	for command, want := range map[string]string{"selvedge revoke": "shop", "selvedge issuer set": "shop", "selvedge fn secret set": ""} {
		var note strings.Builder
		if got := defaultFabric(command, w.dir, &note); got != want || !strings.Contains(note.String(), "fabric shop") {
			t.Errorf("%s: fabric %q, note %q", command, got, &note)
		}
	}
}

func (w *workspace) checkReferenceManifest() {
	manifest := w.codeBlocks("reference/project.md")[0][3]
	w.save("shop/selvedge.yaml", manifest)
	w.run("selvedge apply shop", exitUsage, "choose one with --fabric")
	w.environment = append(w.environment, "SELVEDGE_FABRIC=")
	w.run("selvedge apply shop --dry-run", exitFailed, "create fabric shop", "create collection orders")
	w.run("selvedge apply shop", exitDone, "created the fabric shop", "create collection orders")
	w.run("selvedge apply shop --output json", exitDone, `"changes": []`)
	w.run("selvedge pull shop-copy --fabric shop", exitDone)
	w.run("selvedge apply shop-copy --dry-run", exitDone)

	w.save("shop/selvedge.yaml", strings.Replace(manifest, "retention: 7d", "retention: soon", 1))
	w.run("selvedge apply shop --output json", exitFailed, `"problems":[{"file":`, `"line":`, "streams.mails")
	w.save("shop/selvedge.yaml", strings.Replace(manifest, "      unique: [[email]]\n", "", 1))
	w.run("selvedge apply shop", exitFailed, "DESTRUCTIVE", "--allow-destructive")
	w.run("selvedge apply shop --dry-run --allow-destructive", exitFailed, "would make 1 change")
	w.run("selvedge apply shop --allow-destructive", exitDone)
	w.run("selvedge rollback --fabric shop --dry-run", exitDone, "would make 1 change")
	w.run("selvedge rollback --fabric shop", exitDone, "is back at deploy")
	w.run("selvedge rollback --fabric shop", exitFailed, "no earlier deploy")
	w.run("selvedge deploys --fabric shop", exitDone, "current; rollback to")
	w.run("selvedge deploys shop", exitUsage, "not the number of a deploy")

	c, err := client.New(client.Config{URL: w.url(0), APIKey: testKey, Fabric: "shop"})
	w.must(err)
	if status, err := (client.Application{Client: c}).Status(w.t.Context()); err != nil || status.State != "applied" || len(status.Drift) > 0 {
		w.t.Errorf("status: %+v, %v", status, err)
	}
}

func TestPullThenApplyChangesNothing(t *testing.T) {
	t.Parallel()
	w := newWorkspace(t)
	w.serve("selvedge dev --locations fra --api-key " + testKey)
	for seed := range testsize.Of[uint64](3, 10) {
		name, random := fmt.Sprint("seed", seed), definitiontest.Random(rand.New(rand.NewPCG(seed, 0)))
		if seed%3 == 0 {
			definitiontest.AddRegions(rand.New(rand.NewPCG(seed, 1)), random, "fra")
		}
		definition, err := json.Marshal(random)
		w.must(err)
		c, err := client.New(client.Config{URL: w.url(0), APIKey: testKey, Fabric: name})
		w.must(err)
		w.must(c.CreateFabric(t.Context(), name))
		_, err = client.Application{Client: c}.Apply(t.Context(), client.ApplyRequest{Definition: definition, Secrets: definitiontest.Secrets(random)})
		w.must(err)
		w.run("selvedge pull "+name+" --fabric "+name, exitDone)
		w.run("selvedge apply "+name, exitDone, "no changes")
		w.run("selvedge pull "+name, exitDone) // it fails if a file would change
		w.run("selvedge types "+name, exitDone)
		w.must(c.DropFabric(t.Context(), name))
	}
}

// BenchmarkSaveToAnswer measures from saving a function of the default template until its new version has answered.
func BenchmarkSaveToAnswer(b *testing.B) {
	w := newWorkspace(b)
	w.run("selvedge init notes", exitDone)
	w.serve("selvedge dev --app notes --locations 3 --api-key " + testKey)
	for i := 0; b.Loop(); i++ {
		w.save("notes/functions/addNote.ts", fmt.Sprintf("export default () => %d", i))
		w.await("applied version")
		w.run("selvedge fn call addNote --fabric notes", exitDone, strconv.Itoa(i))
	}
}

// BenchmarkUnchangedApply measures the command for a project with 50 objects besides those of the default template.
func BenchmarkUnchangedApply(b *testing.B) {
	w := newWorkspace(b)
	w.run("selvedge init notes", exitDone)
	manifest := w.read("notes/selvedge.yaml")
	w.save("notes/lib/twice.ts", "export const twice = (n: number) => 2 * n")
	for i := range 10 {
		manifest = strings.Replace(manifest, "\ncollections:\n", fmt.Sprintf("\ncollections:\n  c%d: {indexes: [{fields: [n]}]}\n", i), 1)
		manifest = strings.Replace(manifest, "\nroles:\n", fmt.Sprintf("\nroles:\n  r%d: {collections: {c%[1]d: [read]}}\n", i), 1)
		w.save(fmt.Sprintf("notes/queries/q%d.c8ql", i), fmt.Sprintf("FOR d IN c%d RETURN d", i))
		w.save(fmt.Sprintf("notes/functions/f%d.ts", i), "import { twice } from '../lib/twice'\nexport default () => twice(1)")
	}
	w.save("notes/selvedge.yaml", manifest)
	w.serve("selvedge dev --locations 3 --api-key " + testKey)
	w.run("selvedge apply notes", exitDone)
	for b.Loop() {
		w.run("selvedge apply notes", exitDone, "no changes")
	}
}
