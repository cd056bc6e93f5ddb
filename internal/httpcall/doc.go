// Package httpcall sends one request of an action to an HTTP service, without retries, and
// reads the response.
//
// [Service.Prepare] builds the request from its record in the log, and adds the credentials.
// [Service.Send] sends it and returns what the contract makes of the response. [Service.Get] is
// the authenticated GET for lookups.
//
// The rest of the package serves SDKs. [Service.Save] converts an SDK's request to a record. A
// [Client] is an SDK that waits for the response. [Service.Pass] forwards a request that has no
// effect.
package httpcall
