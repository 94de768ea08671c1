export interface StoreApi {}
