// Package http speaks the REST and WebSocket surface of Selvedge: paths,
// headers, JSON shapes and the error envelope. It translates to commands and
// to the verbs of package api. Package dispatch decides where they run.
//
// # Paths
//
// The same handlers answer under /_fabric/NAME, /_db/NAME,
// /_tenant/T/_fabric/NAME and none of these (then the fabric is _system), with
// or without /_api or /_admin behind, with double slashes and with a slash at
// the end. docs/reference/rest.md lists them all.
//
// # Guarantees
//
//   - Every failure is the error envelope {error, code, errorNum,
//     errorMessage, errorCode}; no success carries all of the first four.
//   - The content type of a request is never trusted: what a path expects is
//     what the body is read as.
//   - Bodies, headers, nesting, items and connections are bounded. A body is
//     read whole and checked before anything happens.
//   - A request for a host name that is not served here is refused with 421,
//     so that a page of another site cannot reach a location by rebinding a
//     name. CORS is open and without credentials: no cookie carries rights,
//     and what a browser adds by itself counts only on the planet's own pages.
//     Pages of other sites need a key or token of their own, also where
//     requests from this machine need none.
//   - Pages for browsers may load and reach the planet's locations alone.
//   - Shutdown ends streams at once, lets other requests end, and returns.
//
// # The hot path
//
// Reading and writing one document goes through no reflection or encoder: the
// path is cut by hand, its operation found in a tree, options are searched in
// the query text, bodies and replies use pooled buffers. Whatever outlives a
// request is copied out of those buffers before.
//
// # Operations
//
// Package api/operation lists the operations with their rights, and package
// openapi gives each a method and a path. A new one is a row in both and a line
// in handlers. The handler of a command decodes, calls run once, and encodes;
// see commands.go. Any other runs inside api.Service.Try, which checks the
// right; see opaque.go and codec.go.
package http
