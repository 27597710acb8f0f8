package lua

import (
	"math/rand/v2"
	"regexp"
	"strings"
)

// A generated program shows values as it goes, and returns what it has shown. All names are declared at its start, so that any
// statement fits anywhere: a, b and c hold numbers, x, y and z anything, t and u tables, and f and g functions.
const programStart = `local shown, fuel = {}, 150
local function spent() fuel = fuel - 1 return fuel < 0 end
local function text(v, depth)
	if type(v) == 'function' then return 'function' end
	if v ~= v then return 'nan' elseif v == 0 then return '0' elseif type(v) ~= 'table' then return tostring(v) end
	if depth > 1 then return 'table' end
	local parts = {'#' .. #v}
	for k, e in pairs(v) do parts[#parts + 1] = text(k, 2) .. '=' .. text(e, depth + 1) end
	return '{' .. table.concat(parts, ' ') .. '}'
end
local function show(...) for i = 1, select('#', ...) do shown[#shown + 1] = text((select(i, ...)), 0) end shown[#shown + 1] = ';' return ... end
local function pass(...) return ... end
local a, b, c, x, y, z, t, u, saved = 1, 2, 3, nil, 'y', false, {1, 2, 3}, {k = 1}, {}
local function f(...) a = a + 1 return a, ... end
local function g() x, b = y, b + 1 return b end
`

const programEnd = `
show(a, b, c, x, y, z, t, u)
for i = 1, #saved do fuel = 5 show(pcall(saved[i], i)) end
return table.concat(shown, ' ')`

// grammar maps a symbol to its productions, in which <symbol> stands for another. The first productions end the recursion.
func grammar() map[string][]string {
	return map[string][]string{
		"n":      {"a", "b", "c"},
		"v":      {"x", "y", "z"},
		"t":      {"t", "u"},
		"f":      {"f", "g"},
		"digit":  {"1", "2", "3", "4", "5", "7"},
		"arith":  {"+", "-", "*", "%", "/"},
		"order":  {"<", "<=", ">", ">=", "==", "~="},
		"logic":  {"and", "or"},
		"name":   {"k", "n", "id", "name", "attempts", "delay", "x1"},
		"key":    {"<digit>", "<digit>", "'<name>'", "<digit> + <digit>", "#<t> + 1", "#<t>", "20270100 + <digit>", "-<digit>", "<digit> / 2", "true", "0"},
		"place":  {"<v>", "<v>", "<t>[<key>]", "<t>.<name>"},
		"number": {"<n>", "<digit>", "<n>", "<number> <arith> <number>", "(<number>)", "- <number>", "#<table>", "<f>(<number>, <list>)", "<f>(<n>)", "<n> <arith> <f>(<n>)", "(<any> and <number> or <number>)", "select('#', <list>)", "<digit> ^ 2", "0.5", "('<digit>' + <n>)"},
		"any": {"<v>", "nil", "<n>", "false", "true", "'s'", "<number>", "<place>", "<any> <logic> <any>", "<any> <logic> <any>", "(<any> <logic> <any>)", "not <any>", "<number> <order> <number>",
			"<v> == <any>", "<table>", "<many>", "(<many>)", "(<digit> .. 's' .. type(<any>))", "('ab'):rep(<digit>)"},
		"many":  {"...", "pass()", "...", "pass(<list>)", "<f>(<number>, <list>)", "unpack(<t>)", "show(<list>)", "pcall(<function>, <number>, <list>)", "pass <constructor>"},
		"list":  {"<any>", "<many>", "<any>", "<any>, <list>", "<any>, <any>, <list>"},
		"table": {"<t>", "{}", "<t>", "<constructor>", "<constructor>"},
		"constructor": {"{}", "{<list>}", "{<fields>}", "{<fields>}", "{<fields>,}",
			"{" + strings.Repeat("<digit>, ", 48) + "<fields>}"},
		"fields":   {"<any>", "<name> = <any>", "[<key>] = <any>", "<name> = <many>", "<fields>, <fields>", "<fields>; <fields>", "<fields>, <fields>"},
		"function": {"<f>", "function(<n>, ...) <body> end", "function(<n>, <v>, ...) <body> end", "function(_, ...) <body> end"},
		"body": {"<n> = <n> + 1 return <n>", "return <n>, <v>", "if spent() then return 1 end <block> return <number>, <list>",
			"if spent() then return 1 end <block> return <f>(<number>, <list>)"},
		"block": {"<statement>;", "<statement>;\n<statement>;", "<statement>;\n<statement>;\n<statement>;"},
		"loop":  {"<block>", "<block> if <any> then <block> break end <block>", "local <n> = <number> <save> <block> do local <n> = <number> <save> break end"},
		"save":  {"saved[#saved + 1] = function() <n> = <n> + 1 return a, b, c, x end", "saved[#saved + 1] = <function>"},
		"statement": {"show(<list>)", "<n> = <number>", "<place> = <any>", "<t>[<key>] = <any>", "<t>[<key>] = nil", "<t> = <table>", "show(<t>)", "<save>",
			"<place>, <place> = <list>", "<n>, <n>, <place> = <number>, <number>, <list>", "<t>[<key>], t, u = <any>, u, t", "<t>[<digit>], <n> = <n>, <number>",
			"local <n> = <number>", "local <v>, <v> = <list>", "local <v>", "local <t> = <table>", "local <f> = <function>", "<f> = <function>",
			"local function <f>(<n>, ...) <body> end", "local function last(<v>) <v> = pass(1, <v>, x, y, z) return x, y, z end show(last(<any>))",
			"local o = {} function o:m(<n>, ...) <body> end show(o:m(<number>, <list>))",
			"if <any> then <block> end", "if <any> then <block> elseif <any> then <block> else <block> end", "do <block> end",
			"for <n> = <number>, <number> do if spent() then break end <loop> end", "for <n> = 3, 1, -<digit> / 2 do if spent() then break end <loop> end",
			"for <n>, <v> in ipairs(<table>) do if spent() then break end <loop> end", "for <v>, <v> in next, {<fields>} do if spent() then break end <loop> end",
			"while not spent() and (<any>) do <loop> end", "repeat local <v> = <any>; <block> <save> until spent() or <any>",
			"table.insert(<t>, (<any>))", "table.insert(<t>, <digit>, (<any>))", "show(table.remove(<t>))", "show(table.remove(<t>, <digit>))",
			"show(pcall(function(...) <block> error(<any>) end, <list>))", "show(pcall(function(...) return <place> <arith> <place> end))",
			"show(pcall(function(...) return <place> <order> <place>, <v>.k, <v> .. '' == 1 end))",
			"local co = coroutine.wrap(function(...) <block> show(coroutine.yield(<list>)); <block> end) show(pcall(co, <list>)); <block> show(pcall(co, <list>))"},
	}
}

type generator struct {
	random  *rand.Rand
	grammar map[string][]string
	symbol  *regexp.Regexp
}

// generateProgram returns a random program that ends, and whose result depends on no address.
func generateProgram(seed uint64) string {
	g := generator{rand.New(rand.NewPCG(seed, 0)), grammar(), regexp.MustCompile(`<[a-z]+>`)}
	return programStart + g.expand("show(pcall(function(...) "+strings.Repeat("<block>\n", 4)+" end, 1, nil))\n"+
		"do local function rest(...) <block> <block> end show(pcall(rest)) end", 0) + programEnd
}

func (g generator) expand(text string, depth int) string {
	return g.symbol.ReplaceAllStringFunc(text, func(symbol string) string {
		choices := g.grammar[strings.Trim(symbol, "<>")]
		if depth > 6 {
			choices = choices[:2]
		}
		return g.expand(choices[g.random.IntN(len(choices))], depth+1)
	})
}
