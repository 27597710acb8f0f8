package typescript_test

import (
	"strings"
	"testing"

	"github.com/selvedge-db/selvedge/compute/typescript"
)

const greet = `import type { Database } from './selvedge'

interface Event {
  name?: string
}

enum Tone { Plain, Loud }

export default function (event: Event, db: Database): string {
  const name = event.name as string
  return name.toUpperCase()
}
`

// TestSourceMapPositions checks that the source map translates positions in the compiled code back to the TypeScript.
func TestSourceMapPositions(t *testing.T) {
	t.Parallel()
	compiled, err := typescript.Compile("greet.ts", greet)
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(compiled.Code, "interface") || strings.Contains(compiled.Code, "import") {
		t.Errorf("types are left in %s", compiled.Code)
	}
	for n, line := range strings.Split(compiled.Code, "\n") {
		at := strings.Index(line, "name.toUpperCase")
		if at < 0 {
			continue
		}
		if l, c := compiled.Map.Position(n+1, at+6); l != 11 || c != 10 && c != 15 {
			t.Errorf("line %d, column %d, want the call in line 11", l, c)
		}
		if got := compiled.Map.RewritePositions("greet.ts", "at f (greet.ts:"+itoa(n+1)+":"+itoa(at+1)+")\nat g (other.ts:1:1)"); got != "at f (greet.ts:11:10)\nat g (other.ts:1:1)" {
			t.Errorf("the stack is %s", got)
		}
		return
	}
	t.Errorf("the call of toUpperCase is missing in %s", compiled.Code)
}

func itoa(n int) string { return string(rune('0'+n/10)) + string(rune('0'+n%10)) }

// TestErrors checks that errors say what is wrong, and where.
func TestErrors(t *testing.T) {
	t.Parallel()
	for code, want := range map[string]string{
		"export default (e: any) => {\n  retrun 1\n}":   "SyntaxError: Expected \";\" but found \"1\" in `retrun 1` (line 2, column 10)",
		"const ü = 1, b: = 2":                           "(line 1, column 17)",
		"export default (e: {a: string) => 1":           "(line 1, column ",
		"import x = require('fs')\nexport default x\n}": "(line 3, column 1)",
	} {
		if _, err := typescript.Compile("f.ts", code); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", code, err, want)
		}
	}
}

func FuzzPosition(f *testing.F) {
	compiled, err := typescript.Compile("greet.ts", greet)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(string(compiled.Map), 3, 5)
	f.Add("AAAA;;gggggggggggggggggB,DDDD", 9, 0)
	f.Fuzz(func(_ *testing.T, mappings string, line, column int) {
		typescript.Map(mappings).Position(line, column) // must terminate without a panic
	})
}
