// Package policy parses roles and combines them into a caller's rights in a fabric.
//
// Shapes: a role is
//
//	{"fabric": ["read"], "collections": {"orders": ["read", "write"], "*": ["read"]}, "workers": {"report": ["run"]},
//	 "fields": {"customers": {"hide": ["password", "address.street"], "change": ["stock"]}},
//	 "rows": {"orders": "d.owner == @user"}, "topics": {"vehicles/@device/#": ["publish", "subscribe"]},
//	 "operations": {"deny": ["exportCollection"]}}
//
// and every member may be left out.
//
//   - The right to a collection comes from its own entry, else from "*", else from "fabric". A collection that appears only
//     in "fields" or "rows" may be read. "admin" on the fabric overrides all entries of "collections" and "workers".
//   - "*" is for collections without an entry of their own, and not for system collections, whose names begin with "_": these need an
//     entry of their own or a right to the fabric. Short of "admin", a right to the fabric allows only reading them.
//   - "workers" are saved queries (also called query workers), functions and pipelines.
//   - ["write"] without "read" is for inserting alone.
//   - "hide" takes paths, which lead through arrays to each element. "change" lists the only fields that may be written.
//   - "rows" are conditions in the language of package query/predicate: over the document d and attributes of the caller. They
//     hold when they are true, and never because a field or attribute is missing.
//   - "memberships" are attributes that a role looks up in a collection, such as the caller's teams. Rules that use them allow nothing until the
//     rights have a Source; see Rights.Current.
//   - "topics" are MQTT filters in which a level @NAME stands for an attribute. They grant nothing until Rights.WithTopics.
//
// Roles combine as a union, per document. A document is visible if the condition of any role
// holds, with the fields that any of those roles shows. Writes combine in the same way. An
// operation that one role denies is always denied.
//
// Guarantees: Role, Rights and Collection are immutable and safe for concurrent use. A nil
// *Rights allows everything. A visibility check does not allocate, unless a condition calls
// functions that do.
//
// Errors: ParseRole names the invalid member and what it expects. It accepts every role that an earlier version stored;
// Review finds the restrictions that cannot work as written. Forbidden actions fail with *DeniedError.
package policy
