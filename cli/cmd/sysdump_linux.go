package cmd

import (
	"context"

	"github.com/google/nftables"

	"github.com/weirnet/weir/internal/linux/nft"
)

func listNftables(ctx context.Context) (string, error) { return nft.List(ctx, &nftables.Table{}, true) }
