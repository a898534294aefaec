"""Tests of the Helm chart. They need Helm, which `make chart` and `make helm` install."""
