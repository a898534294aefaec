"""Tests of the Helm chart. They need Helm, which `make job NAME=chart` and `make job NAME=kubernetes` install."""
