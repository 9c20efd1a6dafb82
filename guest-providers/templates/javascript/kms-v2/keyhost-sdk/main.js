export const kmsProviderV2 = logged(app, "kmsProviderV2");
