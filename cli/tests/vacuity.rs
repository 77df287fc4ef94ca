//! A run passes only if its workload has looked.
