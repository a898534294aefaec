"""The metrics of a broker and of the whole cluster. They are computed only when they are scraped."""
