// Package httpcall sends one request of an action to an HTTP service, without retries,
// and reads the response.
//
// [Service.Send] builds the request from its record in the log, and classifies the
// response for package decide. [Service.Get] is the authenticated GET for lookups.
//
// The rest of the package serves SDKs. [Service.Save] converts an SDK's request to an
// intent. A [Live] is an SDK client that waits for the response, which it gets
// unchanged. [Service.Pass] forwards requests that have no effect, and [IsLogin]
// recognizes logins.
package httpcall
