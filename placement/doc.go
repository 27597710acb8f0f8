// Package placement chooses cities for locations, so that as many users as possible reach
// one within a latency limit.
//
// Guarantees: the same request gives the same plan. Round trips come from the model of
// package mesh. Among choices that serve equally many users, Make prefers the nearer one;
// package cover describes the quality of the choice. It chooses no location that adds no
// users.
//
// Not guaranteed: a user's real network may be slower than the model.
//
// A request with more than MaxPoints places of users is solved with nearby places merged.
package placement
