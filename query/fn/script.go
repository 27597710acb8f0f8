package fn

import "github.com/selvedge-db/selvedge/value"

// Script names the function that the checker substitutes for a call SPACE::NAME(...) of a
// JavaScript function. Its first argument is that name.
const Script = "SCRIPT"

var scriptFunctions = []Function{{
	Name: Script, Family: "call", Internal: true, Stable: true, Cost: 1000, Returns: Anything,
	Params: []Param{one("functionName", Text), manyOpt("arguments", Anything)},
	Doc:    "Calls a function in JavaScript that is deployed in the fabric.",
	Eval: func(c *Context, a []value.Value) value.Value {
		if c.Script == nil {
			return c.fail(&Error{Number: ErrorUnknownFunction, Text: "functions in JavaScript cannot be called here: " + a[0].Str() + "()"})
		}
		if value.Array(a[1:]...).Memory() > longestText { // they are encoded together, and may share a large value
			return c.fail(&Error{Number: ErrorLimit, Text: "resource limit exceeded: the arguments of " + a[0].Str() + "() are larger than 256 MiB"})
		}
		text, err := c.Script(a[0].Str(), a[1:])
		if err != nil {
			return c.fail(err)
		}
		if !c.grow(len(text)) {
			return value.Null()
		}
		v, err := value.Parse(text, value.Limits{Bytes: len(text)})
		if err != nil {
			return c.fail(err)
		}
		return v
	},
}}
