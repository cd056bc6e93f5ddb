// Package repocheck tests what no linter does: that the documents agree with the code, that users
// can get the module and copy its examples, and that no exported type prints a payload.
package repocheck
