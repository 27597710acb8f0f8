package binding

import "github.com/selvedge-db/selvedge/value"

// The methods of db that involve other locations.
var (
	consistencyMethod = Method{Object: Database, Name: "consistency", ReadOnly: true, Returns: "void",
		Params:  []Parameter{{Name: "level", Kind: value.KindString, Type: "`bounded=${string}` | 'stable' | 'strong'"}},
		Doc:     "Gives all reads of the transaction a consistency level: `bounded=500ms`, `stable` or `strong`. The transaction begins again for that, and waits for the other locations.",
		Example: "[db.consistency('bounded=500ms'), db.get('seats', '12a').by]", Result: `[null, "ada"]`}

	sealMethod = Method{Object: Database, Name: "seal", Returns: "boolean",
		Params:  []Parameter{collection, key, optionsParam("options", "{ field?: string; notify?: boolean }")},
		Doc:     "Seals an increasing field with the commit. When its value is final, this function is called once with the trigger `final`, unless `notify` is false. It gives false, and causes no call, if the field is sealed already.",
		Example: "db.seal('lots', 'vase', {field: 'highest'})", Result: `true`}

	eraseMethod = Method{Object: Database, Name: "erase", ActionOnly: true, Returns: "ErasureReceipt",
		Params:  []Parameter{stringParam("subject"), optionsParam("options", "{ now?: boolean }")},
		Doc:     "Begins to erase a data subject, unless that has begun, and gives the receipt so far. Only an action can call it, outside `db.transaction`, because an erasure cannot be undone.",
		Example: "db.erase('eu:ana').complete", Result: `false`}
)
