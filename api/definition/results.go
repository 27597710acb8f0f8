package definition

import "strings"

// The actions of a Change.
const (
	Create = "create"
	Update = "update"
	Remove = "remove"
	Run    = "run"
)

// Object names something that a fabric holds. An index or subscription is named PARENT/NAME.
type Object struct {
	Kind string `json:"kind"`
	Name string `json:"name"`
}

// Change is one step from what a fabric holds towards a definition.
type Change struct {
	Action string `json:"action"`
	Object
	Details     []string `json:"details"`
	Destructive string   `json:"destructive,omitempty"` // which data it loses, or which constraint it removes
}

func (c Change) String() string { return c.Action + " " + c.Kind + " " + c.Name }

// Problem is a reason why a definition cannot be applied.
type Problem struct {
	Path    []string `json:"path"` // member names and array positions, from the top of the definition
	Message string   `json:"message"`
	Reason  string   `json:"reason,omitempty"` // as errorReason of an error; most problems have none
}

func (p Problem) String() string {
	if len(p.Path) == 0 {
		return p.Message
	}
	return strings.Join(p.Path, ".") + ": " + p.Message
}
