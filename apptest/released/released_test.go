package released_test

import (
	"net/http"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/selvedge-db/selvedge/apptest/released"
)

// mutant is a textual change to the description of an API. The compatibility check must report a breaking change that contains
// want, or none if want is empty.
type mutant struct{ from, to, want string }

func checkMutants(t *testing.T, source string, observe func(string) (released.Facts, error), mutants []mutant) {
	t.Helper()
	original, err := observe(source)
	if err != nil {
		t.Fatal(err)
	}
	recorded := released.Parse(original.String())
	for _, m := range mutants {
		if !strings.Contains(source, m.from) {
			t.Fatalf("the source has no %q", m.from)
		}
		today, err := observe(strings.Replace(source, m.from, m.to, 1))
		if err != nil {
			t.Fatalf("%q for %q: %v", m.to, m.from, err)
		}
		breaks := strings.Join(released.BreakingChanges(recorded, today), "\n")
		if !strings.Contains(breaks, m.want) || m.want == "" && breaks != "" {
			t.Errorf("%q for %q gives the breaks %q, want %q", m.to, m.from, breaks, m.want)
		}
	}
}

// Check ignores only the breaking changes that a release's corrections.txt lists.
func TestCheckSparesOnlyCorrections(t *testing.T) {
	t.Parallel()
	releases := fstest.MapFS{
		"v1/replies.txt":     {Data: []byte("GET /a\nGET /b\n\tstatus 200\n")},
		"v1/corrections.txt": {Data: []byte("# It was open to everybody.\nGET /a: lost status 200\n")},
	}
	breaks, err := released.Check(releases, "replies.txt", func(string) (released.Facts, error) {
		return released.Parse("GET /a\nGET /b\n\tstatus 403\n"), nil
	})
	if want := "programs of v1 break: GET /b: lost status 200"; err != nil || strings.Join(breaks, "\n") != want {
		t.Errorf("the breaks are %q, want %q, %v", breaks, want, err)
	}
}

func TestReplyMutants(t *testing.T) {
	t.Parallel()
	statuses := map[string]int{"ok": http.StatusOK, "created": http.StatusCreated}
	checkMutants(t, `ok {"id":"7","errorNum":1,"next":null,"rows":[{"n":1}]}`, func(source string) (released.Facts, error) {
		status, body, _ := strings.Cut(source, " ")
		return released.Replay("POST /cursor {} => ID=.id\nPUT /cursor/$ID\n", func(r released.Request) released.Reply {
			if r.Method == http.MethodPut && r.Path != "/cursor/7" {
				return released.Reply{Status: http.StatusNotFound, Header: http.Header{}.Get}
			}
			return released.Reply{Status: statuses[status], Header: http.Header{}.Get, Body: []byte(body)}
		})
	}, []mutant{
		{`ok`, `created`, "lost status 200"},
		{`"id":"7"`, `"id":7`, "lost .id string"},
		{`"id":"7"`, `"id":"8"`, "002 PUT /cursor/$ID: lost status 200"},
		{`{"n":1}`, `{}`, "lost .rows[].n number"},
		{`"errorNum":1`, `"errorNum":2`, "lost .errorNum = 1"},
		{`"next":null,`, ``, "lost .next present"},
		{`null`, `"a"`, ""},
		{`{"n":1}`, `{"n":2,"m":true}`, ""},
	})
}

const document = `{"paths":{"/user":{"post":{"operationId":"createUser",
 "parameters":[{"in":"query","name":"wait","schema":{"type":"boolean"}}],
 "requestBody":{"content":{"application/json":{"schema":{"type":"object","required":["user"],
  "properties":{"user":{"type":"string"},"level":{"enum":["ro","rw"]}}}}}},
 "responses":{"201":{"content":{"application/json":{"schema":{"$ref":"#/components/schemas/User"}}}}}}}},
 "components":{"schemas":{"User":{"type":"object","required":["age"],
  "properties":{"age":{"type":"integer"},"boss":{"$ref":"#/components/schemas/User"}}}}}}`

func TestOpenAPIMutants(t *testing.T) {
	t.Parallel()
	checkMutants(t, document, func(source string) (released.Facts, error) { return released.OpenAPI([]byte(source)) }, []mutant{
		{`"/user"`, `"/users"`, "POST /user: is gone"},
		{`createUser`, `addUser`, "lost id createUser"},
		{`"wait"`, `"waits"`, "lost query wait boolean"},
		{`"in":"query"`, `"required":true,"in":"query"`, "newly requires query wait"},
		{`["user"]`, `["user","level"]`, "newly requires level"},
		{`"ro","rw"`, `"rw"`, "lost .level may be ro"},
		{`"201"`, `"200"`, "lost status 201"},
		{`"integer"`, `"string"`, "lost .age integer"},
		{`"integer"`, `["integer","null"]`, "lost .age integer"},
		{`["age"]`, `[]`, "lost .age always"},
		{`["user"]`, `[]`, ""},
		{`{"type":"string"}`, `{"anyOf":[{"type":"string"},{"type":"array"}]}`, ""},
		{`"level":`, `"home":{"type":"object","required":["city"],"properties":{"city":{}}},"level":`, ""},
		{`"age":{`, `"name":{"type":"string"},"age":{`, ""},
	})
}

const help = `Usage:
  selvedge [command]

Data:
  get         Show a document

Flags:
  -h, --help   help for selvedge
---
Usage:
  selvedge get [flags]

Flags:
  -n, --limit int   how many (default 100)
      --raw         as it is stored

Global Flags:
      --url string   address
`

func TestCommandMutants(t *testing.T) {
	t.Parallel()
	checkMutants(t, help, func(source string) (released.Facts, error) {
		return released.Commands(func(path []string) string { return strings.Split(source, "---\n")[len(path)] }), nil
	}, []mutant{
		{"  get  ", "  show ", "selvedge get: is gone"},
		{"      --raw         as it is stored\n", "", "lost --raw"},
		{"--raw       ", "--raw string", "lost --raw"},
		{"--limit int", "--limit duration", "lost --limit int"},
		{"default 100", "default 10", "lost --limit int (default 100)"},
		{"-n, ", "    ", "lost -n is --limit"},
		{"--url", "--address", "lost --url string"},
		{"as it is stored\n", "unchanged\n      --all         everything\n", ""},
	})
}

const goClient = `package client
const Limit = 10
type Client struct{ streams }
type streams struct{}
func (s *streams) Publish(name string) error { return nil }
func (c *Client) Count(name string) (int64, error) { return 0, nil }
type Meta struct{ Key string ` + "`json:\"_key\"`" + `; Links []struct{ To string } }
type Logger interface{ Log(text string) }
func New(url string) *Client { return nil }`

func TestGoMutants(t *testing.T) {
	t.Parallel()
	checkMutants(t, goClient, func(source string) (released.Facts, error) {
		return released.GoAPI(fstest.MapFS{"client.go": {Data: []byte(source)}})
	}, []mutant{
		{"Count(", "count(", "type Client: lost Count"},
		{"int64", "int", "lost Count(string) (int64, error)"},
		{"struct{ streams }", "struct{}", "type Client: lost Publish"},
		{"Key string", "Key []byte", "lost .Key string"},
		{"_key", "key", "lost .Key string as _key"},
		{"To string", "To int", "lost .Links.To string"},
		{"Log(text string)", "Log(text string); Flush()", "newly requires Flush"},
		{"url string", "url string, retries int", "func New: lost"},
		{"= 10", "= 11", "Limit: lost const = 10"},
		{"url string", "address string", ""},
		{"To string", "To, From string", ""},
		{"const Limit", "func (c *Client) Ping() {}\nconst Limit", ""},
	})
}

const typeScript = `export { connect, Db, type Level, type Meta, type WriteOptions } from './client.js'
---
export type Level =
  | 'session'
  | 'strong'

export interface Meta {
  /** The key, such as {a}. */
  _key: string
}

export interface WriteOptions { returnNew?: boolean }

export function connect(url: string, { retries }: { retries?: number } = {}): Db {
  return new Db(url)
}

export class Db {
  status = 0
  private secret(): void {}

  /** @internal */
  constructor(readonly url: string) {}

  async get<T>(key: string, options?: WriteOptions): Promise<T | undefined> {
    return call(key)
  }
}
`

func TestTypeScriptMutants(t *testing.T) {
	t.Parallel()
	checkMutants(t, typeScript, func(source string) (released.Facts, error) {
		index, client, _ := strings.Cut(source, "---\n")
		return released.TypeScriptAPI(fstest.MapFS{"index.ts": {Data: []byte(index)}, "client.ts": {Data: []byte(client)}}, "index")
	}, []mutant{
		{"connect, ", "", "index connect: is gone"},
		{"Db, ", "type Db, ", "lost exists at run time"},
		{"  | 'strong'\n", "", "lost 'strong'"},
		{"_key: string", "_key: number", "lost ._key string"},
		{"_key: string", "_key?: string", "lost ._key always"},
		{"returnNew?:", "returnNew:", "newly requires .returnNew"},
		{"retries?: number", "retries?: string", "lost argument 2.retries number"},
		{"status = 0", "status = ''", "lost .status like 0"},
		{"readonly url", "private readonly url", "lost .url string"},
		{"async get", "private async get", "index Db.get: is gone"},
		{"options?:", "options:", "newly requires argument 2"},
		{"Promise<T | undefined>", "Promise<T | null>", "lost result Promise<T | undefined>"},
		{"secret()", "other()", ""},
		{"key: string, options?: WriteOptions", "id: string | number, options?: WriteOptions, more?: boolean", ""},
		{"  _key: string\n", "  _key: string\n  _rev: string\n", ""},
		{"returnNew?: boolean", "returnNew?: boolean, silent?: boolean", ""},
	})
}
