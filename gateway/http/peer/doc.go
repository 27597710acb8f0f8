// Package peer carries HTTP requests to other machines and locations: the opaque ones, which are no commands.
// Package dispatch decides where they go.
package peer
