// Package placement chooses cities for locations, so that as many users as possible reach
// one within a latency limit.
//
// Guarantees: the same request gives the same plan. Round trips come from the model of
// package mesh. Among choices that serve equally many users, Make prefers locations that
// are nearer to their users; package cover describes the quality of the choice. Make chooses
// no location that adds no users.
//
// Not guaranteed: a user's real network may be slower than the model.
//
// A request with more than MaxPoints distinct user coordinates is solved with nearby ones merged.
package placement
