package openapi

const (
	filePath      = "/files/{collection}/{key}/{file}"
	publicPath    = "/public/{collection}/{key}/{file}"
	fileReply     = `{name: string, id: string, size: integer, type: string, sha256: string, _key: string, _rev?: string}`
	downloadQuery = `download?: boolean, version?: string, link?: string`
)

var fileOperations = []Operation{
	{Method: "PUT", Path: filePath, ID: "putFile", Summary: "Stores the body as a file of a document. With upload and the header Content-Range it stores one piece, and answers 202 until the last.",
		Query: `attach?: boolean, upload?: string`, Body: `string`, BodyMedia: "application/octet-stream", Replies: `201 ` + fileReply + `; 202 {offset: integer}`},
	{Method: "GET", Path: filePath, ID: "getFile", Summary: "Reads a file, or one range of it. With upload it tells the offset at which that upload continues.",
		Query: downloadQuery + `, upload?: string`, Media: "application/octet-stream", Replies: `200; 206; 304`},
	{Method: "GET", Path: filePath, When: "upload", ID: "getUpload", Hidden: true, Summary: "Tells the offset at which an upload continues."},
	{Method: "HEAD", Path: filePath, ID: "headFile", Summary: "Tells the size, type and hash of a file.", Query: downloadQuery, Replies: `200; 304`},
	{Method: "GET", Path: publicPath, Also: "GET " + publicPath + "/{size}; HEAD " + publicPath + "; HEAD " + publicPath + "/{size}", ID: "getPublicFile",
		Summary: "Reads a file that its collection has declared public. A further segment of the path names a declared size of an image.",
		Query:   `download?: boolean, version?: string`, Media: "application/octet-stream", Replies: `200; 206; 304`},
	{Method: "DELETE", Path: filePath, ID: "removeFile", Summary: "Removes a file from its document.", Replies: `200 ` + fileReply},
	{Method: "POST", Path: filePath + "/link", ID: "createFileLink", Summary: "Gives a path that reads this version of a file without a credential, until expiresAt in Unix seconds.",
		Body: `{seconds?: integer}`, Replies: `201 {...Ok, url: string, expiresAt: integer}`},
}
