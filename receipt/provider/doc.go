// Package provider has the contracts of well-known services:
//
//	targets := intentlog.Targets{"stripe": {Contract: provider.Stripe(), Auth: intentlog.Bearer(key)}}
//
// A contract declares only what the service documents. Each function links to its
// sources. Most services have no idempotency keys, or don't publish how long they keep
// them. After a lost response, their requests are held unless a lookup finds the
// effect. If your provider guarantees more, modify the returned Contract.
//
// Keys are scoped to an account, and sometimes to a region. A retry with the
// credentials of another account counts as a new request.
//
// Some contracts include a lookup. It finds an effect by the action's key, which your
// request must carry in the documented place, such as Stripe's metadata. A lookup
// reports an effect as absent only if the service's reads are strongly consistent.
package provider
