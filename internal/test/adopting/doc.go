// Package adopting tests that adding intentlog to an existing program doesn't make it worse. It
// runs the same program with and without the library, and it runs the rollout and the checkout that
// the manual describes, and the top-up of docs/recipes.md. The package has only tests.
package adopting
