package openapi

// pipelineOperations are the operations on pipelines, which are programs in
// streaming SQL. The /streamapps paths serve the same pipelines to clients written for another service's API.
// A fault is the record of a message or row that a pipeline could not handle.
var pipelineOperations = []Operation{
	{Method: "GET", Path: "/pipelines", ID: "listPipelines", Summary: "Lists pipelines.", Replies: `200 {...Ok, result: [Pipeline]}`},
	{Method: "PUT", Path: "/pipelines/{name}", ID: "deployPipeline", Summary: "Deploys a program, and makes the streams and collections that it names and that do not exist. One that is deployed goes on where it is. With active=false its messages wait. text is required unless active is the whole body, which stops or resumes the stored program. locations limits where it runs. Queries that the program does not change keep their windows and totals; restart=false refuses it if others would begin again.", Body: `{text?: string, active?: boolean, locations?: [string], restart?: boolean}`, Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "PUT", Path: "/pipelines/{name}/locations", ID: "movePipeline", Summary: "Lets a pipeline run at some locations of the fabric, at all when the list is empty. What it has come to moves with it.", Body: `{locations: [string]}`, Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "GET", Path: "/pipelines/{name}", ID: "getPipeline", Summary: "Shows a pipeline with its program, and how far it is.", Replies: `200 {...Ok, result: Pipeline}`},
	{Method: "DELETE", Path: "/pipelines/{name}", ID: "dropPipeline", Summary: "Removes a pipeline. What it has written stays.", Replies: `200 Done`},
	{Method: "POST", Path: "/pipelines/{name}/faults/retry", ID: "retryPipelineFaults", Summary: "Retries the oldest faults that no location has retried, each once: it queues the requests and saved queries of sinks again, and skips other faults. If the result has until, more remain: repeat the request with it. Faults before the time since are skipped for good.", Body: `{since?: string, until?: string}`, Replies: `200 {...Ok, result: FaultRetry}`},
	{Method: "GET", Path: "/pipelines/{name}/deliveries", ID: "listPipelineDeliveries", Summary: "Lists the last 50 attempts of this location to send a request of the pipeline, the newest first.", Replies: `200 {...Ok, result: [RequestDelivery]}`},
	{Method: "POST", Path: "/pipelines/try", ID: "tryPipeline", Summary: "Tells what a program makes of messages, and writes nothing. At the end the time passes until its windows close. Without messages the program is only checked. documents are what joins find before the documents of the fabric, by the names of collections.", Body: `{text: string, messages?: [Publication], documents?: {...}}`, Replies: `200 {...Ok, result: PipelineTrial}`},
	{Method: "GET", Path: "/streamapps", ID: "listStreamApps", Summary: "Lists pipelines, in the form of other systems.", Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps", ID: "createStreamApp", Summary: "Deploys a program under the name that it has by @App:name. Names of locations in regions limit where it runs.", Body: `{definition: string, regions?: [string]}`, Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps/validate", ID: "checkStreamApp", Summary: "Checks a program.", Body: `{definition: string}`, Replies: `200 Ok`},
	{Method: "GET", Path: "/streamapps/samples", ID: "listStreamAppSamples", Summary: "Is empty: the guide about pipelines has examples.", Replies: `200 {...Ok, streamAppSample: [any]}`},
	{Method: "GET", Path: "/streamapps/{name}", ID: "getStreamApp", Summary: "Shows a pipeline, in the form of other systems.", Replies: `200 StreamApps`},
	{Method: "PUT", Path: "/streamapps/{name}", ID: "updateStreamApp", Summary: "Gives a pipeline another program.", Body: `{definition: string, regions?: [string]}`, Replies: `200 StreamApps`},
	{Method: "PATCH", Path: "/streamapps/{name}/active", ID: "activateStreamApp", Summary: "Stops a pipeline, or lets it go on.", Query: `active?: boolean`, Replies: `200 StreamApps`},
	{Method: "POST", Path: "/streamapps/query/{name}", ID: "askStreamApp", Summary: "Reads a table of a pipeline: SELECT ... FROM table WHERE ... ORDER BY ... LIMIT ... Each record is an array of the columns.", Body: `{query: string}`, Replies: `200 {...Ok, records: [[any]]}`},
	{Method: "DELETE", Path: "/streamapps/{name}", ID: "dropStreamApp", Summary: "Removes a pipeline.", Replies: `200 Done`},
}
