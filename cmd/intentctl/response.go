package main

import (
	"github.com/spf13/cobra"

	"github.com/intentlog/intentlog/internal/ops/rulings"
)

// responseHelp is part of the help of the commands that take --response.
const responseHelp = `If the program made the request through a wrapped client or an SDK, it needs the service's response
whenever it repeats the call. If that was lost, supply it with --response, for one request at a time.
The fields that the program reads are enough. The service's own response is never replaced.`

func registerResponse(cmd *cobra.Command, r *rulings.Ruling) {
	cmd.Flags().StringVar(&r.Response, "response", "", "the `JSON` that the service would have answered; the program gets it when it repeats the call")
	cmd.Flags().StringVar(&r.Status, "status", "", "the HTTP status `N` of --response, from 200 to 299 (default 200)")
}

// checkResponse returns an error unless the flags of a confirmation have a valid response, or none.
// A flag that is empty, as an unset variable leaves it, must not pass for one that was left out.
func checkResponse(cmd *cobra.Command, r rulings.Ruling) error {
	hasResponse := cmd.Flags().Changed("response")
	hasStatus := cmd.Flags().Changed("status")
	switch {
	case hasStatus && !hasResponse:
		return usageErrorf("--status needs --response; if the program reads no body, add --response '{}'")
	case hasResponse && r.Response == "":
		return usageErrorf("--response is empty: pass the body as JSON, or '{}' if the program reads none")
	case hasStatus && r.Status == "":
		return usageErrorf("--status is empty: pass a number from 200 to 299, or leave it out")
	}

	if _, invalid := r.Supplied(); invalid != nil {
		return usageErrorf("invalid --%s: %w", invalid.Field, invalid)
	}
	return nil
}
