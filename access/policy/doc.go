// Package policy says what a caller may do in a fabric: roles, and the rights that several of them give together.
//
// Shapes: a role is
//
//	{"fabric": ["read"], "collections": {"orders": ["read", "write"], "*": ["read"]}, "workers": {"report": ["run"]},
//	 "fields": {"customers": {"hide": ["password", "address.street"], "change": ["stock"]}},
//	 "rows": {"orders": "d.owner == @user"}, "operations": {"deny": ["exportCollection"]}}
//
// and every member may be left out.
//
//   - The right to a collection is what the role says of its name, else of "*", else of the fabric. A collection that only
//     fields or rows name may be read. "admin" of the fabric is the right to all that is in it, whatever else is said.
//   - "*" is for what has no word of its own, and not for system collections, whose names begin with "_": these want the
//     right to the fabric, which is only that to read them unless it is "admin", or to be named.
//   - ["write"] without "read" is for inserting alone.
//   - "hide" takes paths, which lead through arrays to each element. "change" lists the only fields that may be written.
//   - "rows" are conditions as package query/predicate has them: over the document d and attributes of the caller. They
//     hold when they are true, and never by what is missing.
//
// Several roles are a union, for each document: it is seen when the condition of one role holds, with the fields that one of
// the roles whose condition holds does not hide; and so it is written. What a role denies is denied whatever others say.
//
// Guarantees: Role, Rights and Collection do not change and may be used from many goroutines. A nil *Rights may do
// everything. To ask whether a document is seen allocates nothing, unless a condition calls functions that do.
//
// Errors: ParseRole says which member is wrong and what is wanted there. It accepts every role that an earlier version stored;
// Review finds the restrictions that cannot work as written. What is not allowed is *Denied.
package policy
