package binding

import "slices"

// Property is a field of a function's third argument, the context, that describes the call. The host supplies its value on demand.
type Property struct {
	Name string
	Type string // in TypeScript
	Doc  string
}

// The names of the properties.
const (
	Trigger = "trigger"
	Caller  = "caller"
	Visitor = "visitor"
	ID      = "id"
	Region  = "region"
)

var properties = []Property{
	{Trigger, "Trigger", "Why the function runs. The server sets it: `type` is `call`, `http`, `stream`, `timer`, `final` or `schedule`."},
	{Caller, "Caller | null", "The `user`, `roles` and `attributes` of the credential that made the call. It is null unless the trigger is `call`."},
	{Visitor, "Caller | null", "Like `caller`, but also set if a public request has a valid token or API key. A visitor may lack the permission to run the function."},
	{ID, "string", "A UUID that is the same in all repeats of the call: for the same message, or the same `Idempotency-Key` and caller. Otherwise it is random."},
	{Region, "string | null", "The region or shard in which the call runs, or null outside them. A call that names none begins again with it at its first regional key. An action has that of its latest transaction in one."},
}

// Properties lists the properties in the order of the reference page.
func Properties() []Property { return slices.Clone(properties) }

// IsProperty reports whether the name in a host call is that of a property rather than a method.
func IsProperty(name string) bool {
	return slices.ContainsFunc(properties, func(p Property) bool { return p.Name == name })
}
