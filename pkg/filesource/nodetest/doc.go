// Package nodetest is empty, and stays because releases had it. Its tests are in test/apisource/partial.
package nodetest
