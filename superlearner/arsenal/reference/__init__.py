"""The OpenAPI document and the HTML reference page, generated from the registry of operations."""
