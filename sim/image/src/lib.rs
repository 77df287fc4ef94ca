//! Container images for Seedbed: reads their archives, and unpacks them into a cache.
